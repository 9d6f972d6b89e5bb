<script lang="ts">
  import { X } from 'lucide'
  import type { Snippet } from 'svelte'
  import Button from '../../ui/Button.svelte'
  import { rememberFocus } from '../../ui/focus'
  import BackButton from '../BackButton.svelte'
  import { isComposing } from '../keyboard'
  import { getNavigation } from '../navigation.svelte'
  import Resizer from '../Resizer.svelte'
  import { t } from '../t'

  /** The side pane next to the messages. On a phone, it replaces them. */
  let { title, about, actions, children }: { title: string; about?: string; actions?: Snippet; children: Snippet } =
    $props()
  const nav = getNavigation()
  const restoreFocus = rememberFocus()

  /** Moves focus into the pane, unless one of its inputs has already taken it. */
  function enter(pane: HTMLElement) {
    if (!pane.contains(document.activeElement)) pane.focus()
    return restoreFocus
  }
</script>

<!-- On a phone, the pane is the only content, so it is the main landmark. -->
<!-- svelte-ignore a11y_no_static_element_interactions -->
<svelte:element
  this={nav.phone ? 'main' : 'aside'}
  class="pane"
  tabindex="-1"
  {@attach enter}
  aria-label={title}
  onkeydown={(event: KeyboardEvent) => {
    if (event.key !== 'Escape' || event.shiftKey || event.defaultPrevented || isComposing(event)) return
    event.preventDefault()
    nav.closePane()
  }}
>
  <header>
    {#if nav.phone}<BackButton label={t.back} onclick={() => nav.closePane()} />{/if}
    <svelte:element this={nav.phone ? 'h1' : 'h2'} class="title cut">
      {title}
      {#if about}<bdi>{about}</bdi>{/if}
    </svelte:element>
    {@render actions?.()}
    {#if !nav.phone}<Button kind="plain" icon={X} label={t.closePane} onclick={() => nav.closePane()} />{/if}
  </header>
  {@render children()}
  {#if nav.wide}<Resizer property="--pane" label={t.resizePane} edge="start" min={320} max={900} />{/if}
</svelte:element>

<style>
  .pane {
    position: relative;
    display: flex;
    flex-direction: column;
    min-width: 0;
    min-height: 0;
    outline: none;
    border-inline-start: 1px solid var(--line);
  }

  header {
    display: flex;
    flex: none;
    align-items: center;
    gap: var(--s1);
    min-height: 3.25rem;
    padding-inline: var(--s4) var(--s2);
    border-bottom: 1px solid var(--line);
  }

  .title {
    flex: 1;
    font-size: var(--large);
  }

  bdi {
    color: var(--quiet);
    font-size: var(--small);
    font-weight: 400;
  }

  @media (max-width: 47.99rem) {
    .pane {
      border: 0;
    }

    header {
      padding-inline-start: var(--s3);
    }
  }
</style>
