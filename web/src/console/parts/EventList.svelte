<script lang="ts">
  import type { Snippet } from 'svelte'
  import { PagedList } from '../model/paged.svelte'
  import Event from './Event.svelte'
  import Paged from './Paged.svelte'

  interface Props {
    /** An ID or a slug. */
    workspace?: string
    target?: string
    kind?: string
    pageSize: number
    empty: Snippet
  }

  /** The events that match the filters, newest first. */
  let { workspace = '', target = '', kind = '', pageSize, empty }: Props = $props()

  const list = $derived.by(() => {
    const filter = { workspace, target, kind }
    return new PagedList(async (rpc, page) => {
      const r = await rpc('ListEvents', { ...filter, page })
      return [r.events, r.nextPageToken]
    }, pageSize)
  })
</script>

<Paged {list} {empty}>
  {#snippet children(events)}
    {#each events as event (`${event.id} ${event.kind} ${event.target} ${event.to}`)}<Event
        {event}
        {workspace}
      />{/each}
  {/snippet}
</Paged>
