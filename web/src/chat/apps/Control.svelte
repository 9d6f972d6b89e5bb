<script lang="ts">
  import Progress from '../../ui/Progress.svelte'
  import type { Workspace } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import { t } from '../t'
  import { hasValue, type Control } from './controls'
  import Buttons from './elements/Buttons.svelte'
  import Choices from './elements/Choices.svelte'
  import DateInput from './elements/DateInput.svelte'
  import Picker from './elements/Picker.svelte'
  import StaticSelect from './elements/StaticSelect.svelte'
  import TextInput from './elements/TextInput.svelte'
  import { withEmoji } from './emoji'
  import { keepFocusNearby } from './focus'
  import type { Form } from './form.svelte'
  import { s } from './strings'

  /** One control with its label, hint, progress and error. */
  let { workspace, form, control }: { workspace: Workspace; form: Form; control: Control } = $props()
  const nav = getNavigation()
  const id = $props.id()

  const label = $derived(withEmoji(nav.app, control.label) || s.names[control.kind])
  const isGroup = $derived(control.kind === 'checkboxes' || control.kind === 'radio' || control.kind === 'unsupported')
  const error = $derived(hasValue(control) || control.input ? form.errors.get(control.blockId) : undefined)
  const failure = $derived(form.failure(control))
  const hint = $derived(
    [
      withEmoji(nav.app, control.input?.hint ?? ''),
      control.kind === 'time' && control.timeZone && s.timeZone(control.timeZone),
      control.kind === 'text' && control.dispatches && control.onEnter && !control.onInput && s.pressEnter,
    ]
      .filter(Boolean)
      .join(' '),
  )
  const attributes = $derived({
    id,
    'aria-invalid': error ? true : undefined,
    'aria-required': control.input && !control.input.optional && !isGroup ? true : undefined,
    'aria-describedby': [error && `${id}-error`, hint && `${id}-hint`].filter(Boolean).join(' ') || undefined,
    'data-autofocus': control.autofocus || undefined,
  })
  const placeholder = $derived(withEmoji(nav.app, control.placeholder))
  const appName = $derived(workspace.apps?.of({ id: form.appId, bot: true })?.name ?? workspace.user(form.appId).label)
  const hidden = $derived(
    control.kind === 'button' && control.visibleTo.length > 0 && !control.visibleTo.includes(workspace.me.id),
  )
</script>

{#if !hidden}
  <div
    class={['control', control.kind, { input: control.input }]}
    data-invalid={error ? '' : undefined}
    {@attach keepFocusNearby}
  >
    {#if control.input || hasValue(control)}
      <div class={{ unseen: !control.input }} dir="auto">
        {#if isGroup}<span class="label" id="{id}-label">{label}</span>
        {:else}<label class="label" for={id}>{label}</label>{/if}
        {#if control.input?.optional}<small>{s.optional}</small>{/if}
      </div>
    {/if}
    <div class="element">
      {#if control.kind === 'button' || control.kind === 'overflow' || control.kind === 'feedback'}
        <Buttons {form} {control} />
      {:else if control.kind === 'checkboxes' || control.kind === 'radio'}
        <Choices {form} {control} {attributes} />
      {:else if control.kind === 'select' && control.from === 'static' && !control.multiple}
        <StaticSelect {form} {control} {attributes} {placeholder} />
      {:else if control.kind === 'select'}
        <Picker {workspace} {form} {control} {attributes} {placeholder} />
      {:else if control.kind === 'date' || control.kind === 'time' || control.kind === 'datetime'}
        <DateInput {form} {control} {attributes} />
      {:else if control.kind === 'text'}
        <TextInput {form} {control} {attributes} {placeholder} />
      {:else if control.kind === 'unsupported'}
        <p>{s.unsupported(control.type)}</p>
      {/if}
      {#if form.isWaiting(control)}<div class="waiting"><Progress label={s.waitingFor(appName)} /></div>{/if}
    </div>
    {#if error}<p id="{id}-error" class="error" role="alert" dir="auto">{error}</p>{/if}
    {#if hint}<p id="{id}-hint" dir="auto">{hint}</p>{/if}
  </div>
  {#if failure}
    <div class="failure">
      <p class="error" role="alert">{failure.message}</p>
      <button
        type="button"
        class="bare"
        onclick={(event) => {
          const element = event.currentTarget.parentElement?.previousElementSibling
          element?.querySelector<HTMLElement>('input, select, textarea, button, a')?.focus()
          failure?.retry()
        }}
      >
        {t.tryAgain}
      </button>
    </div>
  {/if}
{/if}

<style>
  .control {
    --height: var(--control-small);
    position: relative;
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    gap: var(--s1);
    max-width: 100%;
    font-size: var(--small);
  }

  .select,
  .text {
    width: 14rem;
  }

  .checkboxes,
  .radio,
  .input {
    width: 100%;
    font-size: inherit;
  }

  .input {
    --height: var(--control);
  }

  .label {
    font-weight: 550;
  }

  .element {
    position: relative;
  }

  .element :global(.field) {
    display: block;
    width: 100%;
    min-width: 0;
    min-height: var(--height);
    padding: 0 var(--s2);
    border: 1px solid var(--edge);
    border-radius: var(--round);
    background: var(--page);
    outline-offset: -1px;
    text-overflow: ellipsis;
  }

  .element :global(textarea.field) {
    padding: var(--s2);
    resize: vertical;
  }

  .element :global(.field::placeholder) {
    color: var(--quiet);
    opacity: 1;
  }

  .element :global(.field[aria-invalid]) {
    border-color: var(--bad);
  }

  /* It overlays the edge of the control, so that waiting does not move anything. */
  .waiting {
    position: absolute;
    inset: auto 0 -3px;
  }

  p,
  small {
    color: var(--quiet);
    font-size: var(--small);
  }

  .error {
    color: var(--bad);
  }

  .failure {
    display: flex;
    flex-basis: 100%;
    flex-wrap: wrap;
    order: 1;
    gap: 0 var(--s2);
    font-size: var(--small);
  }

  .failure button {
    color: var(--accent);
    text-decoration: underline;
  }
</style>
