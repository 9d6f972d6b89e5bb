<script lang="ts">
  import { onMount } from 'svelte'
  import Button from '../../ui/Button.svelte'
  import FormDialog from '../../ui/FormDialog.svelte'
  import Notice from '../../ui/Notice.svelte'
  import ChannelIcon from '../ChannelIcon.svelte'
  import type { Channel, Problem, Workspace } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import UserPicker from '../people/UserPicker.svelte'
  import Row from '../sidebar/Row.svelte'
  import { t } from '../t'
  import VirtualList from '../VirtualList.svelte'

  let { workspace, onclose }: { workspace: Workspace; onclose: () => void } = $props()
  const nav = getNavigation()

  /** The server's limit on participants, excluding the user. */
  const maxOthers = 8

  let selected = $state.raw<readonly string[]>([])
  const tooMany = $derived(selected.filter((id) => id !== workspace.me.id).length > maxOthers)

  let previous = $state.raw<readonly Channel[]>([])
  let next = $state<string>()
  let busy = $state(false)
  let problem = $state('')

  const report = (err: Problem) => void (problem = err.message)

  async function load() {
    busy = true
    problem = ''
    const page = await workspace.browseDirects(next).catch(report)
    busy = false
    if (!page) return
    previous = [...new Set([...previous, ...page.items])]
    next = page.next
  }

  onMount(load)

  function reopen(channel: Channel) {
    if (!channel.archived) return nav.openDirect(channel.users.map((user) => user.id)).catch(report)
    // An import can add an archived conversation that has the same participants as a current one.
    nav.openChannel(channel.id)
    onclose()
  }
</script>

<FormDialog
  title={t.newMessage}
  action={t.openConversation}
  disabled={selected.length === 0 || tooMany}
  onsubmit={() => nav.openDirect(selected)}
  {onclose}
>
  <div class="content">
    <UserPicker
      {workspace}
      label={t.to}
      autofocus
      bind:selected
      hint={t.recipientsHint(maxOthers)}
      error={tooMany ? t.tooManyRecipients(maxOthers) : undefined}
    />
    {#if problem}<Notice kind="bad">{problem}</Notice>{/if}
    {#if selected.length === 0 && previous.length > 0}
      <div>
        <h3>{t.yourConversations}</h3>
        <VirtualList items={previous} key={(channel) => channel.id} rowRem={nav.phone ? 2.75 : 1.9} partial={!!next}>
          {#snippet row(channel)}
            <Row
              label={channel.archived ? `${channel.name}, ${t.archived}` : channel.name}
              onclick={() => reopen(channel)}
            >
              <ChannelIcon {channel} size={16} /><bdi class="cut">{channel.name}</bdi>
              {#if channel.archived}<small>{t.archived}</small>{/if}
            </Row>
          {/snippet}
        </VirtualList>
      </div>
      {#if next}<Button {busy} onclick={load}>{t.more}</Button>{/if}
    {/if}
  </div>
</FormDialog>

<style>
  .content {
    --under: var(--raised);
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    align-content: start;
    gap: var(--s4);
    min-height: 22rem;
  }

  h3 {
    padding-bottom: var(--s1);
    color: var(--quiet);
    font-size: var(--small);
  }
</style>
