<script lang="ts" module>
  import type { IconNode } from 'lucide'

  export interface MenuItem {
    label: string
    icon?: IconNode
    /** Set for radio and toggle items. */
    checked?: boolean
    /** The key that runs the same action while the menu is closed. */
    shortcut?: string
    danger?: boolean
    disabled?: boolean
    onselect: () => void
  }
</script>

<script lang="ts">
  import { Check } from 'lucide'
  import Icon from './Icon.svelte'

  interface Props {
    label?: string
    items: readonly (MenuItem | 'line')[]
    /** Called on Tab, and before an item's action runs. */
    onclose: () => void
  }

  let { label, items, onclose }: Props = $props()

  function entries(menu: HTMLElement) {
    return [...menu.querySelectorAll<HTMLElement>('button:not(:disabled)')]
  }

  function onKeydown(event: KeyboardEvent & { currentTarget: HTMLElement }) {
    const all = entries(event.currentTarget)
    const at = all.indexOf(document.activeElement as HTMLElement)
    const to = { ArrowDown: at + 1, ArrowUp: at - 1, Home: 0, End: all.length - 1 }[event.key]
    if (to !== undefined) all[(to + all.length) % all.length]?.focus()
    else if (event.key === 'Tab') onclose()
    else return
    event.preventDefault()
  }
</script>

<div role="menu" tabindex="-1" aria-label={label} onkeydown={onKeydown}>
  {#each items as item, i (i)}
    {#if item === 'line'}
      <hr />
    {:else}
      <button
        type="button"
        role={item.checked === undefined ? 'menuitem' : 'menuitemcheckbox'}
        aria-checked={item.checked}
        tabindex="-1"
        class={{ danger: item.danger }}
        disabled={item.disabled}
        onclick={() => {
          const { onselect } = item
          onclose()
          onselect()
        }}
      >
        {#if item.icon}<Icon icon={item.icon} size={16} />{/if}
        <span>{item.label}</span>
        {#if item.shortcut}<kbd aria-hidden="true">{item.shortcut}</kbd>{/if}
        {#if item.checked}<Icon icon={Check} size={16} />{/if}
      </button>
    {/if}
  {/each}
</div>

<style>
  div {
    display: grid;
    min-width: 12rem;
    padding: var(--s1);
  }

  button {
    display: flex;
    align-items: center;
    gap: var(--s2);
    min-height: calc(var(--control) - 0.25rem);
    padding: var(--s1) var(--s3);
    border: 0;
    border-radius: var(--round);
    background: none;
    text-align: start;
    cursor: pointer;
  }

  button:hover,
  button:focus-visible {
    background: var(--selected);
    outline: none;
  }

  span {
    flex: 1;
  }

  .danger {
    color: var(--bad);
  }

  button:disabled {
    color: var(--quiet);
    cursor: default;
  }

  kbd {
    margin-inline-start: var(--s4);
    color: var(--quiet);
    font-size: var(--tiny);
  }

  @media (pointer: coarse) {
    button {
      min-height: var(--control);
    }

    kbd {
      display: none;
    }
  }

  hr {
    width: 100%;
    margin: var(--s1) 0;
    border: 0;
    border-top: 1px solid var(--line);
  }
</style>
