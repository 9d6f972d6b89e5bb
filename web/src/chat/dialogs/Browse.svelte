<script lang="ts">
  import { Hash } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import Dialog from '../../ui/Dialog.svelte'
  import Empty from '../../ui/Empty.svelte'
  import Field from '../../ui/Field.svelte'
  import Progress from '../../ui/Progress.svelte'
  import Topic from '../channel/Topic.svelte'
  import ChannelIcon from '../ChannelIcon.svelte'
  import { mayCreateChannels } from '../model/permissions'
  import { listNavigation } from '../list-navigation'
  import { getNavigation } from '../navigation.svelte'
  import type { ChannelInfo, Workspace } from '../model/types'
  import { t } from '../t'
  import VirtualList from '../VirtualList.svelte'

  let { workspace, onclose }: { workspace: Workspace; onclose: () => void } = $props()
  const nav = getNavigation()

  let query = $state('')
  let channels = $state.raw<readonly ChannelInfo[]>([])
  let next = $state<string>()
  let loading = $state(true)
  let problem = $state('')
  let requestId = 0

  async function load(cursor?: string) {
    const thisRequest = ++requestId
    loading = true
    problem = ''
    try {
      const page = await workspace.browse({ query: query.trim(), cursor })
      if (thisRequest !== requestId) return
      channels = cursor ? [...channels, ...page.items] : page.items
      next = page.next
    } catch (err) {
      if (thisRequest === requestId) problem = err instanceof Error ? err.message : String(err)
    } finally {
      if (thisRequest === requestId) loading = false
    }
  }

  // Debounce the query to avoid a request per keystroke.
  $effect(() => {
    const wait = setTimeout(() => void load(), query ? 150 : 0)
    return () => clearTimeout(wait)
  })

  function open(channel: ChannelInfo) {
    onclose()
    nav.openChannel(channel.id)
  }

  async function join(channel: ChannelInfo) {
    await workspace.join(channel.id)
    open(channel)
  }
</script>

<Dialog title={t.browseChannels} {onclose} wide>
  <div class="content" {@attach listNavigation()}>
    <Field label={t.findChannel} type="search" autofocus bind:value={query} />
    {#if problem}<p class="bad" role="alert">{problem}</p>{/if}
    <VirtualList items={channels} key={(channel) => channel.id} rowRem={3.4} partial={!!next} aria-busy={loading}>
      {#snippet row(channel)}
        <div class="channel">
          <ChannelIcon {channel} />
          <div class="words">
            <button class="cut" onclick={() => open(channel)}><bdi>{channel.name}</bdi></button>
            <p class="cut">
              {t.memberCount(channel.memberCount)}{#if channel.topic}&ensp;·&ensp;<bdi>
                  <Topic text={channel.topic} />
                </bdi>{/if}
            </p>
          </div>
          {#if channel.archived}
            <span class="joined">{t.archived}</span>
          {:else if channel.isMember}
            <span class="joined">{t.joined}</span>
          {:else}
            <Button
              small
              aria-label={t.joinChannel(channel.name)}
              onclick={() => join(channel).catch((err: Error) => (problem = err.message))}
            >
              {t.join}
            </Button>
          {/if}
        </div>
      {/snippet}
    </VirtualList>
    {#if loading}
      <Progress label={t.loading} />
    {:else if next}
      <Button onclick={() => load(next)}>{t.more}</Button>
    {:else if channels.length === 0 && !problem}
      <Empty icon={Hash} title={t.noSuchChannel}>
        {#if mayCreateChannels(workspace)}
          <Button onclick={() => (nav.dialog = 'create')}>{t.newChannel}</Button>
        {/if}
      </Empty>
    {/if}
  </div>
</Dialog>

<style>
  .content {
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    gap: var(--s3);
    min-height: 22rem;
    align-content: start;
  }

  .bad {
    color: var(--bad);
  }

  .channel {
    display: flex;
    align-items: center;
    gap: var(--s3);
    min-height: 3.4rem;
    border-bottom: 1px solid var(--line);
  }

  .words {
    flex: 1;
    min-width: 0;
  }

  button.cut {
    max-width: 100%;
    padding: 0;
    border: 0;
    background: none;
    font-weight: var(--strong);
    cursor: pointer;
  }

  button.cut:hover {
    text-decoration: underline;
  }

  p,
  .joined {
    color: var(--quiet);
    font-size: var(--small);
  }
</style>
