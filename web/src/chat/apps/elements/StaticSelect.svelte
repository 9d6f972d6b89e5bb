<script lang="ts">
  import { getNavigation } from '../../navigation.svelte'
  import type { Option } from '../controls'
  import { withEmoji } from '../emoji'
  import { s } from '../strings'
  import type { ElementProps } from './props'

  /** A menu for choosing one of the app's fixed options. */
  let { form, control, attributes, placeholder }: ElementProps<'select'> & { placeholder: string } = $props()
  const nav = getNavigation()

  const groups = $derived([...new Set(control.options.map(({ group }) => group))])

  function choose(value: string) {
    void form.choose(control, control.options.filter((option) => option.value === value).slice(0, 1))
  }

  /** Opens the menu. While it is closed, browsers choose an option on each key, and the app would act on each. */
  function onkeydown(event: KeyboardEvent & { currentTarget: HTMLSelectElement }) {
    const { key, ctrlKey, metaKey, altKey, currentTarget: select } = event
    if (!control.dispatches || ctrlKey || metaKey || altKey || event.target !== select || !select.showPicker) return
    if (!/^(Arrow\w+|Page\w+|Home|End|\S)$/u.test(key)) return
    event.preventDefault()
    select.showPicker()
  }
</script>

{#snippet options(list: readonly Option[])}
  {#each list as { value, text }, i (i)}<option {value}>{withEmoji(nav.app, text)}</option>{/each}
{/snippet}

<select class="field" {...attributes} bind:value={() => form.value(control)[0]?.value ?? '', choose} {onkeydown}>
  <option value="" disabled={!control.input?.optional}>{placeholder || s.names.select}</option>
  {#each groups as group (group)}
    {const list = $derived(control.options.filter((option) => option.group === group))}
    {#if group}<optgroup label={withEmoji(nav.app, group)}>{@render options(list)}</optgroup>
    {:else}{@render options(list)}{/if}
  {/each}
</select>
