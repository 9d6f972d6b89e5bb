<script lang="ts" module>
  import type { Workspace } from '../../model/types'

  const reloadMs = 5 * 60_000
  /** The latest result for each workspace, because every view mounts this component again. */
  const known = $state<Record<string, { at: number; text?: 'stopped' | 'needsReview'; hidden?: boolean }>>({})
</script>

<script lang="ts">
  import { untrack } from 'svelte'
  import Button from '../../../ui/Button.svelte'
  import Notice from '../../../ui/Notice.svelte'
  import { getNavigation } from '../../navigation.svelte'
  import { getReview } from './review'
  import { r } from './Review.strings'

  /** Tells an owner in the chat that the directory page needs attention. */
  let { workspace }: { workspace: Workspace } = $props()
  const nav = getNavigation()
  const current = $derived(known[workspace.slug])

  async function load(slug: string) {
    if (Date.now() - (known[slug]?.at ?? 0) < reloadMs / 2) return
    known[slug] = { ...known[slug], at: Date.now() }
    const review = await getReview(workspace).catch(() => undefined) // the next interval tries again
    const text = review?.findings.length
      ? 'stopped'
      : review?.doubts.length || review?.tokens.length
        ? 'needsReview'
        : undefined
    if (review && text !== known[slug].text) known[slug] = { at: Date.now(), text }
  }

  $effect(() => {
    const { slug } = workspace
    void untrack(() => load(slug))
    const timer = setInterval(load, reloadMs, slug)
    return () => clearInterval(timer)
  })

  function open() {
    known[workspace.slug] = { at: 0 }
    nav.openAdmin('directory')
  }
</script>

{#if current?.text && !current.hidden}
  <div>
    <Notice kind="warn">
      {r[current.text]}
      {#snippet actions()}
        <Button small onclick={open}>{r.open}</Button>
        <Button small kind="plain" onclick={() => (current.hidden = true)}>{r.later}</Button>
      {/snippet}
    </Notice>
  </div>
{/if}

<style>
  div {
    padding: var(--s2) var(--s3) 0;
  }
</style>
