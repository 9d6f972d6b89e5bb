<script lang="ts">
  import { tick } from 'svelte'
  import type { Suggestion } from '../messages/complete'
  import Suggestions from '../messages/Suggestions.svelte'
  import type { Workspace } from '../model/types'
  import { t } from '../t'
  import { filterAtEnd, suggestFilters } from './filters'

  interface Props {
    workspace: Workspace
    value: string
    field?: HTMLInputElement
    focus: boolean
  }

  /** The search input, which completes the users and channels of from: and in: filters. */
  let { workspace, value = $bindable(), field = $bindable(), focus }: Props = $props()
  const id = $props.id()

  let suggestions = $state.raw<readonly Suggestion[]>([])
  /** Nothing is selected at first, so that Enter searches for the text as typed. */
  let chosen = $state(-1)
  let requestId = 0

  const beforeCaret = () => value.slice(0, field?.selectionStart ?? value.length)

  function close() {
    requestId++
    suggestions = []
    chosen = -1
  }

  async function suggest() {
    const filter = filterAtEnd(beforeCaret())
    if (!filter) return close()
    const thisRequest = ++requestId
    chosen = -1
    const found = await suggestFilters(workspace, filter)
    if (thisRequest === requestId) suggestions = found
  }

  async function pick(choice: Suggestion) {
    const before = beforeCaret()
    const completed = `${before.slice(0, filterAtEnd(before)?.start)}${choice.insert} `
    value = completed + value.slice(before.length).replace(/^\S*\s?/, '')
    close()
    await tick()
    field?.setSelectionRange(completed.length, completed.length)
  }

  function onkeydown(event: KeyboardEvent) {
    const count = suggestions.length
    const choice = suggestions[event.key === 'Tab' && !event.shiftKey ? Math.max(chosen, 0) : chosen]
    if (event.isComposing) return
    if (event.key === 'Enter' && !choice) return close()
    if (count === 0) return
    if (event.key === 'ArrowDown') chosen = (chosen + 1) % count
    else if (event.key === 'ArrowUp') chosen = (Math.max(chosen, 0) + count - 1) % count
    else if (event.key === 'Escape') close()
    else if (choice && (event.key === 'Enter' || event.key === 'Tab')) void pick(choice)
    else return
    event.preventDefault()
    event.stopPropagation()
  }
</script>

<input
  bind:this={field}
  bind:value
  type="search"
  dir="auto"
  placeholder={t.searchMessages}
  aria-label={t.searchMessages}
  aria-autocomplete="list"
  aria-controls={suggestions.length > 0 ? `${id}-choices` : undefined}
  aria-activedescendant={chosen >= 0 ? `${id}-${chosen}` : undefined}
  oninput={suggest}
  onfocus={() => tick().then(suggest)}
  onblur={close}
  {onkeydown}
  {@attach (input) => {
    if (focus) input.focus()
  }}
/>
{#if suggestions.length > 0}<Suggestions {id} {workspace} {suggestions} {chosen} onpick={pick} />{/if}

<style>
  input {
    flex: 1;
    min-width: 0;
    min-height: var(--control);
    padding: 0 var(--s3);
    border: 1px solid var(--edge);
    border-radius: var(--round);
    background: var(--page);
  }
</style>
