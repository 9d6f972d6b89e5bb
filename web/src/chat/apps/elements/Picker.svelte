<script lang="ts">
  import { ChevronDown, X } from 'lucide'
  import { untrack } from 'svelte'
  import Button from '../../../ui/Button.svelte'
  import Icon from '../../../ui/Icon.svelte'
  import Popover from '../../../ui/Popover.svelte'
  import Avatar from '../../Avatar.svelte'
  import { isComposing } from '../../keyboard'
  import { toApiError } from '../../model/problem'
  import type { Workspace } from '../../model/types'
  import { getNavigation } from '../../navigation.svelte'
  import { t } from '../../t'
  import type { Option } from '../controls'
  import { withEmoji } from '../emoji'
  import { findOptions, optionText } from '../search'
  import { s } from '../strings'
  import type { ElementProps } from './props'

  type Props = ElementProps<'select'> & { workspace: Workspace; placeholder: string }

  /** A menu with a search field, for one or more users, conversations or options of the app. */
  let { workspace, form, control, attributes, placeholder }: Props = $props()
  const nav = getNavigation()

  let field = $state<HTMLInputElement>()
  let width = $state(0)
  let open = $state(false)
  /** What the user has typed. While it is undefined, the field of a single-choice menu shows the choice. */
  let typed = $state<string>()
  /** Undefined while the search is in progress. */
  let found = $state.raw<readonly Option[]>()
  let problem = $state('')
  let active = $state(0)
  /** True if the user pressed Enter before the results arrived. */
  let pickFirst = false

  const { id } = $derived(attributes)
  const chosen = $derived(form.value(control))
  const query = $derived(typed?.trim() ?? '')
  const full = $derived(control.multiple && chosen.length >= control.maxSelected)
  const searchable = $derived(open && !full && query.length >= control.minQuery)
  const options = $derived.by(() => {
    const isChosen = ({ value }: Option) => control.multiple && chosen.some((other) => other.value === value)
    return searchable && found ? found.filter((option) => !isChosen(option)) : []
  })
  const status = $derived.by(() => {
    if (full) return s.tooMany(control.maxSelected)
    if (!searchable) return s.typeMore(control.minQuery)
    return problem || (found ? t.nothingFound : t.loading)
  })

  const name = (option: Option) => withEmoji(nav.app, optionText(workspace, control, option))

  $effect(() => {
    if (!searchable) return
    const [wanted, search] = [query, new AbortController()]
    untrack(() => void find(wanted, search.signal))
    return () => search.abort()
  })

  async function find(wanted: string, signal: AbortSignal) {
    found = undefined
    problem = ''
    active = 0
    pickFirst = false
    try {
      const result = await findOptions(workspace, form, control, wanted, signal)
      if (signal.aborted) return
      found = result
      if (pickFirst) pick(options[0])
    } catch (err) {
      if (!signal.aborted) problem = toApiError(err).message
    }
  }

  function close() {
    open = false
    typed = undefined
  }

  function pick(option: Option | undefined) {
    if (!option) return
    close()
    void form.choose(control, control.multiple ? [...chosen, option] : [option])
  }

  function remove(option: Option | undefined) {
    field?.focus()
    const rest = chosen.filter((other) => other !== option)
    if (option) void form.choose(control, rest)
  }

  function move(step: number) {
    if (open && options.length > 0) active = (active + step + options.length) % options.length
    open = true
    document.getElementById(`${id}-${active}`)?.scrollIntoView({ block: 'nearest' })
  }

  function onkeydown(event: KeyboardEvent) {
    if (isComposing(event)) return
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key]
    if (step) move(step)
    else if (event.key === 'Enter' && open && found) pick(options[active])
    else if (event.key === 'Enter' && open) pickFirst = query !== ''
    else if (event.key === 'Escape' && open) close()
    else if (event.key === 'Backspace' && control.multiple && !typed && !event.repeat) remove(chosen.at(-1))
    else return
    event.preventDefault()
  }

  function type(text: string) {
    typed = text
    open = true
  }

  const clearable = $derived(!control.multiple && !!control.input?.optional && chosen.length > 0)
</script>

<div class="picker" bind:offsetWidth={width}>
  <input
    class="field"
    type="text"
    role="combobox"
    dir="auto"
    autocomplete="off"
    maxlength="255"
    placeholder={placeholder || s.names.select}
    {...attributes}
    aria-autocomplete="list"
    aria-expanded={options.length > 0}
    aria-controls={options.length > 0 ? `${id}-list` : undefined}
    aria-activedescendant={options.length > 0 ? `${id}-${active}` : undefined}
    bind:this={field}
    bind:value={() => typed ?? (chosen[0] && !control.multiple ? name(chosen[0]) : ''), type}
    onfocus={() => field?.select()}
    onclick={() => {
      if (typed === undefined) field?.select()
      open = true
    }}
    onblur={close}
    {onkeydown}
  />
  {#if clearable && chosen[0]}
    <span class="end">
      <Button kind="plain" small icon={X} label={s.remove(name(chosen[0]))} onclick={() => remove(chosen[0])} />
    </span>
  {:else}
    <span class="end arrow"><Icon icon={ChevronDown} size={14} /></span>
  {/if}
</div>
{#if control.multiple && chosen.length > 0}
  <ul>
    {#each chosen as option, i (i)}
      <li>
        <bdi class="cut">{name(option)}</bdi>
        <Button kind="plain" small icon={X} label={s.remove(name(option))} onclick={() => remove(option)} />
      </li>
    {/each}
  </ul>
{/if}
{#if open && field}
  <Popover anchor={field} manual onclose={() => (open = false)}>
    <!-- The focus stays in the field, which handles the keyboard. -->
    <!-- svelte-ignore a11y_no_static_element_interactions -->
    <div class="results" style:width="{width}px" onmousedown={(event) => event.preventDefault()}>
      {#if options.length > 0}
        <div id="{id}-list" role="listbox" tabindex="-1" aria-label={t.suggestions}>
          {#each options as option, i (i)}
            <!-- svelte-ignore a11y_click_events_have_key_events -->
            <div id="{id}-{i}" role="option" tabindex="-1" aria-selected={i === active} onclick={() => pick(option)}>
              {#if control.from === 'users'}<Avatar user={workspace.user(option.value)} size={22} />{/if}
              <bdi class="cut">{name(option)}</bdi>
              {#if option.group}<bdi class="group cut">{withEmoji(nav.app, option.group)}</bdi>{/if}
            </div>
          {/each}
        </div>
      {:else}
        <p class={{ problem: problem && searchable }} role="status">{status}</p>
      {/if}
    </div>
  </Popover>
{/if}

<style>
  .picker {
    position: relative;
  }

  .picker input.field {
    padding-inline-end: var(--control);
  }

  .end {
    position: absolute;
    display: flex;
    align-items: center;
    inset-block: 0;
    inset-inline-end: var(--s1);
  }

  .arrow {
    pointer-events: none;
  }

  ul {
    display: flex;
    flex-wrap: wrap;
    gap: var(--s1);
    margin: var(--s1) 0 0;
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
    gap: 0;
    padding-inline-start: var(--s2);
    background: var(--accent-soft);
  }

  .results {
    --under: var(--raised);
    min-width: 12rem;
  }

  [role='listbox'] {
    max-height: 15rem;
    padding: var(--s1);
    overflow-y: auto;
  }

  [role='option'] {
    min-height: calc(var(--control) - 0.25rem);
    padding: 0 var(--s2);
    cursor: pointer;
  }

  [role='option']:hover {
    background: var(--hover);
  }

  [role='option'][aria-selected='true'] {
    background: var(--selected);
  }

  .group {
    margin-inline-start: auto;
    font-size: var(--tiny);
  }

  p {
    padding: var(--s2) var(--s3);
    color: var(--quiet);
    font-size: var(--small);
  }

  .problem {
    color: var(--bad);
  }
</style>
