<script lang="ts">
  import { X } from 'lucide'
  import { untrack } from 'svelte'
  import Button from '../../ui/Button.svelte'
  import Field from '../../ui/Field.svelte'
  import Avatar from '../Avatar.svelte'
  import { isComposing } from '../keyboard'
  import type { User, Workspace } from '../model/types'
  import { t } from '../t'

  interface Props {
    workspace: Workspace
    label: string
    /** The IDs of the selected users. */
    selected: readonly string[]
    hint?: string
    error?: string
    autofocus?: boolean
  }

  let { workspace, label, selected = $bindable(), hint, error, autofocus }: Props = $props()
  const id = $props.id()

  let field = $state<HTMLInputElement>()
  let query = $state('')
  let found = $state.raw<readonly User[]>([])
  let searching = $state(false)
  /** Using an ID preserves the highlighted option when the server's results reorder the list. */
  let activeId = $state('')

  const text = $derived(query.trim().replace(/^@/, ''))
  const options = $derived(
    text ? found.filter((user) => !user.inactive && !selected.includes(user.id)).slice(0, 6) : [],
  )
  const active = $derived(
    Math.max(
      0,
      options.findIndex((user) => user.id === activeId),
    ),
  )

  /** Shows cached matches immediately, then the server's. */
  async function search(wanted: string) {
    searching = true
    for (const known of [true, false]) {
      const result = await workspace
        .find(wanted, { kinds: ['person'], limit: 16, known, patient: true })
        .catch(() => undefined)
      if (wanted !== text) return
      if (result) found = result.users
    }
    searching = false
  }

  $effect(() => {
    if (text) untrack(() => void search(text))
  })

  function add(user: User | undefined) {
    if (!user) return
    selected = [...selected, user.id]
    query = activeId = ''
    field?.focus()
  }

  function remove(userId: string | undefined) {
    selected = selected.filter((other) => other !== userId)
    field?.focus()
  }

  function onKeydown(event: KeyboardEvent) {
    if (isComposing(event)) return
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key]
    if (step) activeId = options.at((active + step) % options.length)?.id ?? ''
    else if (event.key === 'Enter' && query) add(options[active])
    else if (event.key === 'Escape' && query) query = ''
    else if (event.key === 'Backspace' && !query && !event.repeat) remove(selected.at(-1))
    else return
    event.preventDefault()
  }
</script>

<div class="picker">
  <input type="hidden" value={selected.join()} />
  <Field
    {label}
    {hint}
    {error}
    {autofocus}
    bind:value={query}
    bind:element={field}
    placeholder={t.findPeople}
    role="combobox"
    aria-autocomplete="list"
    aria-expanded={options.length > 0}
    aria-controls={options.length > 0 ? id : undefined}
    aria-activedescendant={options.length > 0 ? `${id}-${active}` : undefined}
    onkeydown={onKeydown}
  />
  {#if selected.length > 0}
    <ul>
      {#each selected as userId (userId)}
        {const user = $derived(workspace.user(userId))}
        <li>
          <Avatar {user} size={20} />
          <bdi class="cut">{user.label}</bdi>
          <Button kind="plain" small icon={X} label={t.removePerson(user.label)} onclick={() => remove(userId)} />
        </li>
      {/each}
    </ul>
  {/if}
  {#if options.length > 0}
    <div {id} role="listbox" aria-label={t.suggestions}>
      {#each options as user, i (user.id)}
        <!-- Focus stays in the input, which handles keyboard selection. -->
        <!-- svelte-ignore a11y_click_events_have_key_events -->
        <div id="{id}-{i}" role="option" tabindex="-1" aria-selected={i === active} onclick={() => add(user)}>
          <Avatar {user} size={22} presence />
          <bdi class="cut">{user.label}</bdi>
          <bdi class="quiet cut">{user.id === workspace.me.id ? t.you : user.title || `@${user.name}`}</bdi>
        </div>
      {/each}
    </div>
  {:else if text && !searching}
    <p class="quiet" role="status">{t.nothingFound}</p>
  {/if}
</div>

<style>
  .picker {
    --under: var(--raised);
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    gap: var(--s2);
  }

  ul {
    display: flex;
    flex-wrap: wrap;
    gap: var(--s1);
    margin: 0;
    padding: 0;
  }

  li,
  [role='option'] {
    display: flex;
    align-items: center;
    gap: var(--s2);
    min-width: 0;
    border-radius: var(--round);
  }

  li {
    padding-inline-start: var(--s1);
    background: var(--accent-soft);
  }

  [role='option'] {
    min-height: var(--control);
    padding: 0 var(--s2);
    cursor: pointer;
  }

  [role='option']:hover {
    background: var(--hover);
  }

  [role='option'][aria-selected='true'] {
    background: var(--selected);
  }

  .quiet {
    flex: 1;
    color: var(--quiet);
    font-size: var(--small);
  }
</style>
