<script lang="ts">
  import type { IconNode } from 'lucide'
  import type { Snippet } from 'svelte'
  import Icon from './Icon.svelte'

  interface Props {
    icon?: IconNode
    title: string
    /** A hint or button that suggests the next step. */
    children?: Snippet
  }

  /** The placeholder for an empty list. */
  let { icon, title, children }: Props = $props()
</script>

<div class="empty">
  {#if icon}<Icon {icon} size={28} />{/if}
  <p class="title">{title}</p>
  {#if children}<div>{@render children()}</div>{/if}
</div>

<style>
  .empty {
    display: grid;
    justify-items: center;
    gap: var(--s2);
    max-width: 26rem;
    margin: auto;
    padding: var(--s8) var(--s4);
    color: var(--quiet);
    text-align: center;
    text-wrap: pretty;
  }

  .title {
    color: var(--text);
    font-weight: var(--strong);
  }
</style>
