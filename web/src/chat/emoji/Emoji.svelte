<script lang="ts">
  import { reducedMotion } from '../files/motion'
  import Picture from '../files/Picture.svelte'
  import { getNavigation } from '../navigation.svelte'
  import { resolveEmoji } from './lookup'

  interface Props {
    name: string
    /** Shown for an unknown name instead of its shortcode. */
    fallback?: string
    /** Adds an accessible name and a tooltip, for an emoji whose parent does not describe it. */
    labeled?: boolean
  }

  /** A standard or a custom emoji in the size of the surrounding text. */
  let { name, fallback, labeled = false }: Props = $props()
  const nav = getNavigation()

  const { symbol, fileId } = $derived(resolveEmoji(nav.app, nav.workspace, name))
  const label = $derived(labeled ? `:${name}:` : undefined)
</script>

<!-- prettier-ignore -->
{#if fileId}<span class="custom" title={label}><Picture {fileId} variant={reducedMotion.current ? 'thumbnail' : 'content'} alt={label} fit="contain" /></span>
{:else if symbol && label}<span class="emoji" role="img" aria-label={label} title={label}>{symbol}</span>
{:else}{symbol || (fallback ?? `:${name}:`)}{/if}

<style>
  .custom {
    position: relative;
    display: inline-block;
    width: 1.3em;
    height: 1.3em;
    vertical-align: -0.3em;
  }
</style>
