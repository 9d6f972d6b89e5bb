<script lang="ts">
  import { X } from 'lucide'
  import type { Snippet } from 'svelte'
  import Button from '../../ui/Button.svelte'
  import { s } from './strings'

  /** The frame of a preview. With `onremove`, it has a button that removes the preview. */
  let { label, onremove, children }: { label: string; onremove?: () => void; children: Snippet } = $props()
</script>

<div class="preview" role="group" aria-label={label}>
  <div class="inside">{@render children()}</div>
  {#if onremove}<Button kind="plain" small icon={X} label={s.removePreview} onclick={onremove} />{/if}
</div>

<style>
  .preview {
    display: flex;
    align-items: start;
    gap: var(--s1);
    max-width: 36rem;
    margin: var(--s1) 0;
    padding: var(--s2) var(--s2) var(--s2) var(--s3);
    border: 1px solid var(--line);
    border-inline-start-width: 4px;
    border-radius: var(--round);
  }

  .inside {
    flex: 1;
    min-width: 0;
  }
</style>
