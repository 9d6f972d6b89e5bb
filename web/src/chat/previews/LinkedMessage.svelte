<script lang="ts">
  import { untrack } from 'svelte'
  import type { Entry, Workspace } from '../model/types'
  import MessageCard from './MessageCard.svelte'

  interface Props {
    workspace: Workspace
    channelId: string
    id: string
    visible: boolean
    onremove?: () => void
  }

  /** Loads a linked message with the reader's own permissions. It shows nothing if the reader may not see it. */
  let { workspace, channelId, id, visible, onremove }: Props = $props()

  /** The stream reports changes only in the user's own channels, so other messages are loaded again at this interval. */
  const refreshMs = 15_000

  let entry = $state.raw<Entry>()
  const isMember = $derived(!!workspace.channel(channelId)?.isMember)

  $effect(() => {
    void isMember
    if (!visible || workspace.status !== 'online') return
    let canceled = false
    function load() {
      if (document.hidden && entry) return
      workspace.findMessage(channelId, id).then(
        (loaded) => canceled || (entry = loaded),
        () => undefined,
      )
    }
    untrack(load)
    const timer = setInterval(load, refreshMs)
    return () => {
      canceled = true
      clearInterval(timer)
    }
  })
</script>

{#if entry && !entry.message.deleted}<MessageCard {entry} {onremove} />{/if}
