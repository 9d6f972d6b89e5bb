<script lang="ts" module>
  import { untrack } from 'svelte'
  import type { Timeline, Workspace } from '../model/types'
  import { changes, list, reloadDelay, type Item } from './api.svelte'

  /** The age at which opening a conversation reloads the list, for changes on other devices. */
  const maxAgeMs = 300_000

  /** All conversations share one list, so that switching between them sends no request. */
  const lists = new WeakMap<Workspace, { count: number; expires: number; items: Promise<Item[]> }>()

  function load(workspace: Workspace): Promise<Item[]> {
    const { count } = changes
    const cached = lists.get(workspace)
    if (cached?.count === count && Date.now() < cached.expires) return cached.items
    const entry = { count, expires: Infinity, items: untrack(() => list(workspace, 'message')) }
    lists.set(workspace, entry)
    entry.items.then(
      (items) => (entry.expires = Date.now() + Math.min(reloadDelay(items), maxAgeMs)),
      () => (entry.expires = 0),
    )
    return entry.items
  }
</script>

<script lang="ts">
  import { Clock } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import Icon from '../../ui/Icon.svelte'
  import { TimelineModel } from '../model/timeline.svelte'
  import { getNavigation } from '../navigation.svelte'
  import { s } from './strings'
  import { formatDue } from './times'

  /** Tells the user above a composer that they have scheduled messages for its channel or thread. */
  let { workspace, channelId, timeline }: { workspace: Workspace; channelId: string; timeline: Timeline } = $props()
  const nav = getNavigation()

  let all = $state.raw<readonly Item[]>([])
  const rootId = $derived((timeline instanceof TimelineModel && timeline.rootId) || undefined)
  const items = $derived(
    all.filter((item) => item.kind === 'message' && item.channel_id === channelId && item.thread_root === rootId),
  )
  const next = $derived(items[0])
  const failed = $derived(items.some(({ state }) => state === 'failed'))

  $effect(() => {
    void channelId
    if (workspace.status !== 'online') return
    let current = true
    load(workspace).then(
      (loaded) => current && (all = loaded),
      () => undefined, // the next connection or conversation retries it
    )
    return () => (current = false)
  })

  $effect(() => {
    if (items.length === 0) return
    const timer = setTimeout(() => changes.count++, Math.min(reloadDelay(items), maxAgeMs))
    return () => clearTimeout(timer)
  })
</script>

{#if next}
  <p class={{ failed }}>
    <Icon icon={Clock} size={15} />
    <span>{failed ? s.failedHere : s.waiting(items.length, formatDue(next.at, next.time_zone))}</span>
    <Button small onclick={() => nav.openView('scheduled')}>{s.view}</Button>
  </p>
{/if}

<style>
  p {
    display: grid;
    grid-template-columns: auto minmax(0, auto) auto;
    align-items: center;
    justify-content: start;
    gap: var(--s2);
    padding-block: var(--s1);
    color: var(--quiet);
    font-size: var(--small);
  }

  .failed {
    color: var(--bad);
  }
</style>
