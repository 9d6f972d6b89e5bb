<script lang="ts">
  import { ExternalLink } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import Icon from '../../ui/Icon.svelte'
  import type { RichControl } from '../model/rich-types'
  import Line from './Line.svelte'
  import { s } from './rich-strings'

  let { controls }: { controls: readonly RichControl[] } = $props()
</script>

<div class="controls">
  {#each controls as { label, href, style }, i (i)}
    {#if href}
      <a class={style} {href} title={href} target="_blank" rel="noopener noreferrer">
        <bdi><Line content={label} inLink /></bdi>
        <Icon icon={ExternalLink} size={14} />
      </a>
    {:else}
      <Button small disabled title={s.interactive}><bdi><Line content={label} /></bdi></Button>
    {/if}
  {/each}
  {#if controls.some((control) => !control.href)}<small>{s.interactive}</small>{/if}
</div>

<style>
  .controls {
    display: flex;
    flex-wrap: wrap;
    gap: var(--s1) var(--s2);
  }

  .controls > :global(*) {
    max-width: 100%;
    overflow-wrap: anywhere;
  }

  a {
    display: inline-flex;
    align-items: center;
    gap: var(--s1);
    min-height: calc(var(--control) - 0.5rem);
    padding: 0 var(--s2);
    border: 1px solid var(--edge);
    border-radius: var(--round);
    background: var(--raised);
    color: var(--text);
    font-size: var(--small);
    font-weight: 550;
    text-decoration: none;
  }

  a:hover {
    text-decoration: underline;
  }

  .primary {
    border-color: transparent;
    background: var(--accent);
    color: var(--on-accent);
  }

  .danger {
    border-color: var(--bad);
    color: var(--bad);
  }

  small {
    flex-basis: 100%;
    color: var(--quiet);
    font-size: var(--tiny);
  }
</style>
