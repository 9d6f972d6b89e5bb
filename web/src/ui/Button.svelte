<script lang="ts">
  import type { IconNode } from 'lucide'
  import type { Snippet } from 'svelte'
  import type { HTMLButtonAttributes } from 'svelte/elements'
  import Icon from './Icon.svelte'

  /**
   * The attributes forwarded to the native button. They are listed explicitly because spreading `...rest` accounted for
   * two thirds of a button's render cost, and a channel page has fifteen buttons.
   */
  type ForwardedAttribute =
    | 'class'
    | 'type'
    | 'form'
    | 'title'
    | 'tabindex'
    | 'autofocus'
    | 'disabled'
    | 'onclick'
    | 'aria-label'
    | 'aria-disabled'
    | 'aria-expanded'
    | 'aria-haspopup'
    | 'aria-pressed'

  interface Props extends Pick<HTMLButtonAttributes, ForwardedAttribute> {
    /** Use `primary` once per page or dialog. `plain` has no border and suits toolbars and lists. */
    kind?: 'primary' | 'normal' | 'plain' | 'danger'
    icon?: IconNode
    /** The accessible name of an icon-only button. */
    label?: string
    small?: boolean
    /** Disables the button while its action is in progress. */
    busy?: boolean
    element?: HTMLButtonElement
    children?: Snippet
  }

  let {
    class: className,
    type = 'button',
    form,
    title,
    tabindex,
    autofocus,
    disabled,
    onclick,
    'aria-label': name,
    'aria-disabled': ariaDisabled,
    'aria-expanded': expanded,
    'aria-haspopup': popup,
    'aria-pressed': pressed,
    kind = 'normal',
    icon,
    label,
    small = false,
    busy = false,
    element = $bindable(),
    children,
  }: Props = $props()
</script>

<!-- svelte-ignore a11y_autofocus (used only in dialogs) -->
<button
  bind:this={element}
  {type}
  {form}
  {tabindex}
  {autofocus}
  {onclick}
  class={['button', kind, small && 'small', !children && 'square', className]}
  disabled={disabled || busy}
  aria-busy={busy || undefined}
  aria-label={label ?? name}
  aria-disabled={ariaDisabled}
  aria-expanded={expanded}
  aria-haspopup={popup}
  aria-pressed={pressed}
  title={title ?? label}
>
  {#if icon}<Icon {icon} size={small ? 16 : 18} />{/if}
  {@render children?.()}
</button>

<style>
  .button {
    display: inline-flex;
    vertical-align: middle;
    flex: none;
    align-items: center;
    justify-content: center;
    gap: var(--s2);
    min-height: var(--control);
    padding: 0 var(--s3);
    border: 1px solid var(--edge);
    border-radius: var(--round);
    background: var(--raised);
    color: var(--text);
    font-weight: 550;
    line-height: 1.2;
    cursor: pointer;
    transition: background var(--quick);
  }

  .small {
    min-height: var(--control-small);
    padding: 0 var(--s2);
    font-size: var(--small);
  }

  .square {
    width: var(--control);
    padding: 0;
  }

  .square.small {
    width: var(--control-small);
  }

  .button:hover {
    background: linear-gradient(var(--hover), var(--hover)) var(--raised);
  }

  .primary,
  .primary:hover {
    border-color: transparent;
    background: var(--accent);
    color: var(--on-accent);
  }

  .primary:hover {
    background: var(--accent-strong);
  }

  .danger {
    border-color: var(--bad);
    color: var(--bad);
  }

  .danger:hover {
    background: var(--bad);
    color: var(--on-bad);
  }

  .plain {
    border-color: transparent;
    background: none;
    color: var(--quiet);
  }

  .plain:hover,
  .plain[aria-expanded='true'],
  .plain[aria-pressed='true'] {
    background: var(--hover);
    color: var(--text);
  }

  .button:disabled {
    opacity: 0.55;
    cursor: default;
  }
</style>
