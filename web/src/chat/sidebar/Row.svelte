<script lang="ts">
  import type { Snippet } from 'svelte'
  import Badge from '../Badge.svelte'
  import { inPage } from '../navigation.svelte'

  interface Props {
    /** The accessible name, including the unread state. */
    label: string
    current?: boolean
    unread?: boolean
    count?: number
    /** Tab stops at only one row of a list. The arrow keys reach the others. */
    tabStop?: boolean
    onfocusin?: () => void
    /** Makes the row a link, which can open in another tab. */
    href?: string
    onclick: () => void
    /** An icon, followed by the name. */
    children: Snippet
  }

  let { label, current, unread, count = 0, tabStop = true, onfocusin, href, onclick, children }: Props = $props()
</script>

<!-- svelte-ignore a11y_no_static_element_interactions -->
<svelte:element
  this={href ? 'a' : 'button'}
  {href}
  class={['row bare', { unread }]}
  aria-current={current ? 'page' : undefined}
  aria-label={label}
  tabindex={tabStop ? 0 : -1}
  data-row
  {onfocusin}
  onclick={inPage(onclick)}
>
  <span>{@render children()}</span>
  {#if count > 0}<Badge {count} />{/if}
</svelte:element>

<style>
  .row,
  span {
    display: flex;
    align-items: center;
    gap: var(--s2);
    width: 100%;
    min-width: 0;
  }

  .row {
    min-height: 1.9rem;
    padding: 0 var(--s2);
    border-radius: var(--round);
    color: var(--quiet);
    text-decoration: none;
    -webkit-touch-callout: none;
  }

  /* Icons take as much room as avatars, so that the names line up. */
  span > :global(svg:first-child) {
    margin-inline: 2px;
  }

  .row:focus-visible {
    outline-offset: -2px;
  }

  .row:hover {
    background: var(--hover);
  }

  .row.unread {
    color: var(--text);
    font-weight: var(--strong);
  }

  .row[aria-current] {
    --under: var(--selected);
    background: var(--selected);
    color: var(--text);
  }

  @media (pointer: coarse) {
    .row {
      min-height: 2.75rem;
    }
  }
</style>
