<script lang="ts">
  import { CircleAlert, Info } from 'lucide'
  import type { Snippet } from 'svelte'
  import Icon from './Icon.svelte'

  interface Props {
    kind?: 'info' | 'warn' | 'bad'
    /** Buttons shown after the text. */
    actions?: Snippet
    children: Snippet
  }

  /** An inline banner for an ongoing condition. Use a toast for a one-time event. */
  let { kind = 'info', actions, children }: Props = $props()
</script>

<div class="notice {kind}" role={kind === 'bad' ? 'alert' : 'status'}>
  <Icon icon={kind === 'info' ? Info : CircleAlert} />
  <div>{@render children()}</div>
  {#if actions}<span>{@render actions()}</span>{/if}
</div>

<style>
  .notice {
    display: flex;
    flex-wrap: wrap;
    justify-content: flex-end;
    align-items: center;
    gap: var(--s2);
    padding: var(--s2) var(--s3);
    border-radius: var(--round);
    background: var(--accent-soft);
  }

  span {
    display: flex;
    flex-wrap: wrap;
    gap: var(--s2);
  }

  div > div {
    flex: 1 1 12rem;
    min-width: 0;
    overflow-wrap: anywhere;
  }

  .notice > :global(svg) {
    color: var(--accent);
  }

  .warn {
    background: var(--warn-soft);
  }

  .warn > :global(svg) {
    color: var(--warn);
  }

  .bad {
    background: var(--bad-soft);
  }

  .bad > :global(svg) {
    color: var(--bad);
  }
</style>
