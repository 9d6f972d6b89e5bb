<script lang="ts">
  import { untrack } from 'svelte'
  import Line from '../messages/Line.svelte'
  import type { MessageLink } from '../model/message-links'
  import type { Entry, Workspace } from '../model/types'
  import { plain } from '../plain'
  import { t } from '../t'
  import Card from './Card.svelte'
  import MessageCard from './MessageCard.svelte'
  import { s } from './strings'

  interface Props {
    workspace: Workspace
    link: MessageLink
    /** Shows one line, above the composer. */
    brief?: boolean
    visible: boolean
    onremove?: () => void
  }

  /** Loads a linked message with the reader's own permissions. It shows a placeholder if that fails. */
  let { workspace, link, visible, brief = false, onremove }: Props = $props()
  const { channelId, id, href } = $derived(link)

  /** The stream reports changes only in the user's own channels, so other messages are loaded again at this interval. */
  const refreshMs = 15_000

  let entry = $state.raw<Entry>()
  let loaded = $state(false)
  const channel = $derived(workspace.channel(channelId))
  const isMember = $derived(!!channel?.isMember)

  $effect(() => {
    void isMember
    if (!visible) return
    const online = workspace.status === 'online'
    let canceled = false
    function load() {
      if (document.hidden && entry) return
      workspace.findMessage(channelId, id).then(
        (found) => {
          if (canceled) return
          entry = found
          loaded = true
        },
        () => undefined,
      )
    }
    untrack(load)
    const timer = online ? setInterval(load, refreshMs) : undefined
    return () => {
      canceled = true
      clearInterval(timer)
    }
  })
</script>

{#if !entry || entry.message.deleted}
  <Card label={s.sharedMessage} {onremove}>
    {#if loaded}
      <p>{channel && !channel.noAccess ? s.deletedOriginal : s.privateOriginal}</p>
    {:else}
      <Line content={[{ type: 'link', href, content: [{ type: 'text', text: t.linkedMessage }] }]} />
    {/if}
  </Card>
{:else if brief}
  <Card label={s.quotedFrom(entry.message.author.label)} {onremove}>
    <b><bdi>{entry.message.author.label}</bdi></b>
    <p class="cut" dir="auto">{plain(entry.message, workspace)}</p>
  </Card>
{:else}
  <MessageCard {entry} {onremove} />
{/if}

<style>
  p {
    color: var(--quiet);
  }
</style>
