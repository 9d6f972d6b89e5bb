<script lang="ts">
  import { isComposing } from '../../keyboard'
  import { bare } from '../controls'
  import type { ElementProps } from './props'

  /** A field for text, a number, an email address or a URL. */
  let { form, control, attributes, placeholder }: ElementProps<'text'> & { placeholder: string } = $props()

  /** An app that asks for every character gets the text after this pause in typing. */
  const debounceMs = 300

  let timer: ReturnType<typeof setTimeout> | undefined
  $effect(() => () => clearTimeout(timer))

  const inputmode = $derived.by(() => {
    if (control.format !== 'number') return control.format === 'plain' ? undefined : control.format
    // The numeric keyboards of phones have no minus sign.
    return control.min >= 0 ? (control.decimal ? 'decimal' : 'numeric') : undefined
  })

  const read = () => form.value(control)[0]?.value ?? ''

  function write(text: string) {
    const [target, typedIn] = [form, control]
    target.set(typedIn, text ? [bare(text)] : [])
    clearTimeout(timer)
    if (typedIn.onInput) timer = setTimeout(() => void target.dispatch(typedIn), debounceMs)
  }

  function onkeydown(event: KeyboardEvent) {
    if (event.key !== 'Enter' || event.shiftKey || event.ctrlKey || event.metaKey || isComposing(event)) return
    if (!control.dispatches || !control.onEnter) return
    event.preventDefault()
    clearTimeout(timer)
    if (!form.isWaiting(control) || control.onInput) void form.dispatch(control)
  }
</script>

{#if control.multiline}
  <textarea class="field" rows="3" dir="auto" {placeholder} {...attributes} bind:value={read, write} {onkeydown}
  ></textarea>
{:else}
  <input
    class="field"
    type="text"
    dir="auto"
    autocomplete="off"
    autocapitalize={control.format === 'plain' ? undefined : 'none'}
    {inputmode}
    {placeholder}
    {...attributes}
    bind:value={read, write}
    {onkeydown}
  />
{/if}
