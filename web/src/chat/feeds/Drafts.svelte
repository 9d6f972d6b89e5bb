<script lang="ts">
  import { Pencil, Trash2 } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import Empty from '../../ui/Empty.svelte'
  import { channelLabel } from '../channels'
  import type { Draft, Workspace } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import { s } from '../sidebar/strings'
  import { t } from '../t'
  import FailedMessage from './FailedMessage.svelte'
  import ScrollArea from './ScrollArea.svelte'

  let { workspace }: { workspace: Workspace } = $props()
  const nav = getNavigation()

  const failed = $derived(workspace.unsent.filter((m) => m.state === 'failed'))
  const entries = $derived(
    workspace.draftList
      .flatMap((draft) => {
        const channel = workspace.channel(draft.channelId)
        if (!channel || channel.noAccess) return []
        const place = channel.direct ? t.directWith(channel.name) : channelLabel(channel)
        return { draft, place: draft.rootId ? t.threadIn(place) : place }
      })
      .sort((a, b) => a.place.localeCompare(b.place)),
  )

  function open({ channelId, rootId }: Draft) {
    if (rootId) nav.openThread(channelId, rootId)
    else nav.openChannel(channelId)
  }

  function discard(draft: Draft, place: string) {
    const run = async () => draft.discard()
    nav.confirm({ title: s.deleteDraft, text: s.confirmDeleteDraft(place), action: s.deleteDraft, run })
  }
</script>

<ScrollArea>
  {#if entries.length + failed.length === 0}
    <Empty icon={Pencil} title={s.noDrafts}><p>{s.noDraftsHint}</p></Empty>
  {:else}
    <ul>
      {#each failed as message (message.key)}<FailedMessage {workspace} {message} />{/each}
      {#each entries as { draft, place } (`${draft.channelId}/${draft.rootId}`)}
        <li>
          <button class="bare" onclick={() => open(draft)}>
            <bdi class="cut">{place}</bdi>
            <span dir="auto">{draft.text}</span>
            {#if draft.localOnly}<small>{s.localDraft}</small>{/if}
          </button>
          <Button kind="plain" small icon={Trash2} label={s.deleteDraft} onclick={() => discard(draft, place)} />
        </li>
      {/each}
    </ul>
  {/if}
</ScrollArea>

<style>
  ul {
    margin: 0;
    padding: 0;
  }

  li {
    display: flex;
    align-items: start;
    margin-bottom: var(--s2);
    padding: var(--s2);
    border: 1px solid var(--line);
    border-radius: var(--round-large);
  }

  li:hover {
    background: var(--hover);
  }

  .bare {
    display: grid;
    flex: 1;
    gap: var(--s1);
    min-width: 0;
    padding: var(--s1);
    text-align: start;
  }

  bdi,
  small {
    color: var(--quiet);
    font-size: var(--small);
  }

  span {
    max-height: 4lh;
    overflow: hidden;
    overflow-wrap: anywhere;
    white-space: pre-wrap;
  }
</style>
