<script lang="ts">
  import { ExternalLink } from 'lucide'
  import Icon from '../../ui/Icon.svelte'
  import type { RichControl } from '../model/rich-types'
  import Line from './Line.svelte'

  interface Props extends Pick<RichControl, 'label' | 'href' | 'style'> {
    /** Replaces the label as the accessible name. */
    name?: string
    onclick?: (event: MouseEvent) => void
  }

  let { label, href, style, name, onclick }: Props = $props()
</script>

<a class={style} {href} title={href} target="_blank" rel="noopener noreferrer" aria-label={name} {onclick}>
  <bdi><Line content={label} inLink /></bdi>
  <Icon icon={ExternalLink} size={14} />
</a>

<style>
  a {
    display: inline-flex;
    align-items: center;
    gap: var(--s1);
    min-height: var(--control-small);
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
</style>
