<script lang="ts">
  import { ArrowDown, ArrowUp } from 'lucide'
  import { SvelteMap } from 'svelte/reactivity'
  import Button from '../../ui/Button.svelte'
  import type { Channel } from '../model/types'
  import { t } from '../t'

  /** Counts the direct messages and mentions of the `channels` whose rows are above or below the list's viewport. */
  let { list, channels, above }: { list: HTMLElement; channels: readonly Channel[]; above?: boolean } = $props()

  const offscreen = new SvelteMap<string | null, boolean>()
  const rowOf = ({ id }: Channel) => list.querySelector(`[data-channel="${CSS.escape(id)}"]`)

  $effect(() => {
    const observer = new IntersectionObserver(
      (entries) => entries.forEach((e) => offscreen.set(e.target.getAttribute('data-channel'), !e.isIntersecting)),
      // The large margin makes the rows beyond the opposite edge count as visible.
      { root: list, rootMargin: above ? '-16px 0px 100000px' : '100000px 0px -16px' },
    )
    for (const row of channels.map(rowOf)) if (row) observer.observe(row)
    return () => observer.disconnect()
  })

  function reveal(channel: Channel) {
    const row = rowOf(channel)
    row?.scrollIntoView({ block: 'center' })
    row?.querySelector('a')?.focus()
  }
</script>

<div class={{ above }}>
  {#each [false, true] as direct (direct)}
    {const hidden = $derived(channels.filter((c) => c.direct === direct && offscreen.get(c.id)))}
    {const nearest = $derived(hidden.at(above ? -1 : 0))}
    {#if nearest}
      <Button kind="primary" small icon={above ? ArrowUp : ArrowDown} onclick={() => reveal(nearest)}>
        {(direct ? t.unreadDirects : t.mentions)(hidden.reduce((sum, c) => sum + c.mentions, 0))}
      </Button>
    {/if}
  {/each}
</div>

<style>
  div {
    z-index: 1;
    display: flex;
    flex-wrap: wrap;
    align-content: flex-end;
    gap: var(--s1);
    height: 0;
    padding-inline: var(--s2);
    translate: 0 calc(-1 * var(--s1));
  }

  div > :global(button.button) {
    flex: auto;
    gap: var(--s1);
    outline-offset: 1px;
    box-shadow: 0 0 0 var(--s1) var(--side);
  }

  .above {
    align-content: flex-start;
    translate: none;
  }
</style>
