<script lang="ts">
  import type { Snippet } from 'svelte'
  import Badge from '../Badge.svelte'

  interface Props {
    /** The accessible name, including the unread state. */
    label: string
    current?: boolean
    unread?: boolean
    count?: number
    /** Tab stops at only one row of a list. The arrow keys reach the others. */
    tabStop?: boolean
    onfocusin?: () => void
    onclick: () => void
    /** An icon, followed by the name. */
    children: Snippet
  }

  let { label, current, unread, count = 0, tabStop = true, onfocusin, onclick, children }: Props = $props()
</script>

<button
  type="button"
  class={['bare', { unread }]}
  aria-current={current ? 'page' : undefined}
  aria-label={label}
  tabindex={tabStop ? 0 : -1}
  data-row
  {onfocusin}
  {onclick}
>
  <span>{@render children()}</span>
  {#if count > 0}<Badge {count} />{/if}
</button>

<style>
  button,
  span {
    display: flex;
    align-items: center;
    gap: var(--s2);
    width: 100%;
    min-width: 0;
  }

  button {
    min-height: 1.9rem;
    padding: 0 var(--s2);
    border-radius: var(--round);
    color: var(--quiet);
    /* Skip layout for off-screen rows, which have a known height. The list can have a thousand channels. */
    content-visibility: auto;
  }

  /* Icons take as much room as avatars, so that the names line up. */
  span > :global(svg:first-child) {
    margin-inline: 2px;
  }

  button:focus-visible {
    outline-offset: -2px;
  }

  button:hover {
    background: var(--hover);
  }

  .unread {
    color: var(--text);
    font-weight: var(--strong);
  }

  button[aria-current] {
    --under: var(--selected);
    background: var(--selected);
    color: var(--text);
  }

  @media (pointer: coarse) {
    button {
      min-height: 2.75rem;
    }
  }
</style>
