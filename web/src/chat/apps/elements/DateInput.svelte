<script lang="ts">
  import { fromLocalInput, toLocalInput } from '../../model/time-zone.svelte'
  import { bare, type Option } from '../controls'
  import type { ElementProps } from './props'

  /** A date, a time, or both in the user's time zone. The value of both is in Unix seconds. */
  let { form, control, attributes }: ElementProps<'date' | 'time' | 'datetime'> = $props()

  const both = $derived(control.kind === 'datetime')
  const stored = $derived(form.value(control)[0]?.value ?? '')

  let keyDown = false
  /** The value from before the user began to type. Each digit changes the value, so the app gets it only at the end. */
  let beforeTyping: readonly Option[] | undefined

  function change(text: string) {
    const value = text ? [bare(both ? String(Math.floor(fromLocalInput(text) / 1000)) : text)] : []
    beforeTyping ??= form.value(control)
    form.set(control, value)
    if (!keyDown) commit()
  }

  function commit() {
    const previous = beforeTyping
    beforeTyping = undefined
    if (previous && (previous[0]?.value ?? '') !== stored) void form.choose(control, form.value(control), previous)
  }

  function onkeydown(event: KeyboardEvent) {
    keyDown = /^(\w|Arrow\w+|Backspace|Delete)$/.test(event.key) && !event.altKey
    if (event.key !== 'Enter' || !beforeTyping || !(control.dispatches || control.confirmation)) return
    event.preventDefault()
    commit()
  }
</script>

<input
  class="field"
  type={both ? 'datetime-local' : control.kind}
  max={both ? '9999-12-31T23:59' : control.kind === 'date' ? '9999-12-31' : undefined}
  {...attributes}
  bind:value={() => (both ? toLocalInput(parseInt(stored) * 1000) : stored), change}
  {onkeydown}
  onkeyup={() => (keyDown = false)}
  onblur={() => {
    keyDown = false
    commit()
  }}
/>
