<script lang="ts">
  import { Play } from 'lucide'
  import Icon from '../../../ui/Icon.svelte'
  import type { StoredFile } from '../../model/file-types'
  import type { Workspace } from '../../model/types'
  import { isAnimatedWebP, readHead } from './head'
  import { s } from './strings'

  /** Marks the thumbnail of a GIF or an animated WebP, which plays in the viewer. */
  let { workspace, file }: { workspace: Workspace; file: StoredFile } = $props()

  const gif = $derived(file.type === 'image/gif')
  const animated = $derived(gif || readHead(workspace.api, file.id).then(isAnimatedWebP, () => false))
</script>

{#await animated then show}
  {#if show}<span data-badge={gif ? 'GIF' : s.animation}><Icon icon={Play} size={12} /></span>{/if}
{/await}

<style>
  span {
    position: absolute;
    inset-block-end: var(--s1);
    inset-inline-start: var(--s1);
    display: flex;
    align-items: center;
    gap: 2px;
    max-width: calc(100% - var(--s2));
    padding: 0 var(--s1);
    border-radius: var(--round);
    background: var(--raised);
    color: var(--text);
    font-size: var(--tiny);
    font-weight: var(--strong);
    overflow: hidden;
  }

  /* Generated content, because the text is not part of the button's name. */
  span::after {
    content: attr(data-badge);
  }
</style>
