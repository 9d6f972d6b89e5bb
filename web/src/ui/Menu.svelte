<script lang="ts" module>
  import MenuList, { type MenuItem } from './MenuList.svelte'

  export type { MenuItem }
</script>

<script lang="ts">
  import type { IconNode } from 'lucide'
  import type { Snippet } from 'svelte'
  import Button from './Button.svelte'
  import Popover from './Popover.svelte'

  interface Props {
    /** The accessible name of an icon-only button. */
    label?: string
    icon?: IconNode
    items: readonly (MenuItem | 'line')[]
    align?: 'start' | 'end'
    small?: boolean
    /** The button's text. */
    children?: Snippet
  }

  let { label, icon, items, align = 'start', small = false, children }: Props = $props()
  let button = $state<HTMLButtonElement>()
  let open = $state(false)

  function close() {
    open = false
    button?.focus()
  }
</script>

<Button
  kind="plain"
  {icon}
  {label}
  {small}
  {children}
  bind:element={button}
  aria-haspopup="menu"
  aria-expanded={open}
  onclick={() => (open = !open)}
/>

{#if open && button}
  <!-- The browser reports a dismissal late, when the focus may have moved on, so this must not take it back. -->
  <Popover anchor={button} {align} onclose={() => (open = false)}>
    <MenuList {label} {items} onclose={close} />
  </Popover>
{/if}
