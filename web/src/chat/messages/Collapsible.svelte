<script lang="ts">
  import { ChevronDown, ChevronUp } from 'lucide'
  import { flushSync, type Snippet } from 'svelte'
  import Button from '../../ui/Button.svelte'
  import { t } from '../t'

  /**
   * Limits the height of its content until the user expands it. The limit is pure CSS and "Show more" overlays the
   * content, so measuring never changes the layout.
   */
  let { children }: { children: Snippet } = $props()

  let clip = $state<HTMLElement>()
  let button = $state<HTMLButtonElement>()
  let overflows = $state(false)
  let expanded = $state(false)

  function measure(content: HTMLElement) {
    const size = new ResizeObserver(() => {
      if (!expanded) overflows = content.offsetHeight > (clip?.offsetHeight ?? 0) + 1
    })
    size.observe(content)
    return () => size.disconnect()
  }

  function toggle() {
    flushSync(() => (expanded = !expanded))
    if (!expanded) button?.scrollIntoView({ block: 'center' })
    // The message list must keep this scroll position, even if it was following new messages.
    clip?.dispatchEvent(new Event('messagetoggle', { bubbles: true }))
  }

  /** Expands the content when the keyboard focus moves to a hidden link. */
  function onfocusin({ target }: FocusEvent) {
    const isHidden = (target as Element).getBoundingClientRect().top > (button?.getBoundingClientRect().top ?? Infinity)
    if (!expanded && isHidden && (target as Element).matches(':focus-visible')) toggle()
  }
</script>

<div class={['collapsible', { expanded, overflows }]}>
  <div class="clip" bind:this={clip} {onfocusin}>
    <div {@attach measure}>{@render children()}</div>
  </div>
  {#if overflows}
    <div class="toggle">
      <Button
        small
        icon={expanded ? ChevronUp : ChevronDown}
        aria-expanded={expanded}
        bind:element={button}
        onclick={toggle}
      >
        {expanded ? t.showLess : t.showMore}
      </Button>
    </div>
  {/if}
</div>

<style>
  .collapsible {
    position: relative;
  }

  .toggle {
    padding-block: var(--s1);
  }

  .collapsible:not(.expanded) {
    /* A code block, which scrolls by itself, fits with a line of text. */
    .clip {
      max-height: 36rem;
      overflow-y: clip;
    }

    &.overflows .clip {
      mask-image: linear-gradient(to top, transparent var(--control), black calc(var(--control) + 3rem));
    }

    .toggle {
      position: absolute;
      inset-block-end: 0;
    }
  }
</style>
