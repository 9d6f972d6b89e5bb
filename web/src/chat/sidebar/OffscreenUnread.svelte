<script lang="ts">
  import { ArrowDown, ArrowUp } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import { t } from '../t'
  import type { Offscreen } from './sections'

  /** Counts the direct messages and mentions in the rows that are above or below the sidebar's viewport. */
  let { sections, above = false }: { sections: readonly Offscreen[]; above?: boolean } = $props()

  function reveal(direct: boolean) {
    const withBadges = sections.filter((section) => section.countOffscreen(direct, above) > 0)
    void withBadges.at(above ? -1 : 0)?.revealOffscreen(direct, above)
  }
</script>

<div class={{ above }}>
  {#each [false, true] as direct (direct)}
    {const count = $derived(sections.reduce((sum, section) => sum + section.countOffscreen(direct, above), 0))}
    {#if count > 0}
      <Button kind="primary" small icon={above ? ArrowUp : ArrowDown} onclick={() => reveal(direct)}>
        {(direct ? t.unreadDirects : t.mentions)(count)}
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
