<script lang="ts">
  import { onMount } from 'svelte'
  import Button from '../../ui/Button.svelte'
  import Dialog from '../../ui/Dialog.svelte'
  import Field from '../../ui/Field.svelte'
  import Notice from '../../ui/Notice.svelte'
  import Progress from '../../ui/Progress.svelte'
  import { toast } from '../../ui/toasts.svelte'
  import { amount, type Action, type Field as FieldSpec } from '../actions/action'
  import { change } from '../model/change.svelte'
  import { errorText, translateError } from '../model/errors'
  import { fieldOf } from '../model/form'
  import { route } from '../model/route.svelte'
  import { i18n } from '../strings/i18n.svelte'
  import Choice from './Choice.svelte'
  import Losses from './Losses.svelte'
  import Verdicts from './Verdicts.svelte'

  /** The dialog for an action: its form, the dry-run preview and the confirm button. */
  let { action }: { action: Action } = $props()
  const { t, f } = $derived(i18n)
  const movesShown = 12
  const fields = $derived(action.fields ?? [])
  const preview = $derived(change.error ? undefined : change.preview)
  const count = $derived(preview?.count ?? preview?.moves?.length ?? 0)

  // Once wide, the dialog stays so, instead of jumping while a value is invalid.
  let wide = $state(false)
  $effect(() => {
    if (preview?.verdicts?.length) wide = true
  })

  let form: HTMLFormElement | undefined
  onMount(() => form?.querySelector<HTMLElement>('input, select')?.focus())

  const refusedField = $derived(fieldOf(change.error, fields))

  function fieldError(field: FieldSpec): string | undefined {
    if (change.invalid.includes(field)) return field.expected
    if (!change.error || field !== refusedField) return undefined
    return translateError(change.error, t) ?? field.expected ?? errorText(change.error, t)
  }

  /** Says how a quantity was understood, unless its text already does. */
  function hintOf({ key, quantity, hint }: FieldSpec): string | undefined {
    const value = amount(change.values, key)
    const understood = value ? quantity?.format(value) : undefined
    const compact = (text: unknown) => String(text).replace(/\s/g, '')
    return understood && compact(understood) !== compact(change.input[key]) ? t.change.understood(understood) : hint
  }

  async function submit(event?: SubmitEvent) {
    event?.preventDefault()
    const submitted = action // the prop is cleared when the dialog closes
    if (!(await change.confirm())) return
    const to = submitted.redirect?.(change.values)
    change.close()
    toast(`${submitted.title}: ${submitted.continues ? t.change.started : t.change.done}`)
    if (to) route.go(to)
  }
</script>

<Dialog title={action.title} onclose={change.close} {wide}>
  <!-- The browser's validation refuses an incomplete date, whose value is empty. -->
  <form id="change" bind:this={form} onsubmit={submit}>
    {#each fields as field (field.key)}
      {#if field.kind === 'select'}
        <Choice
          label={field.label}
          value={String(change.input[field.key] ?? '')}
          error={fieldError(field)}
          options={field.options ?? []}
          onchoose={(value) => change.set(field.key, value)}
        />
      {:else if field.kind === 'check'}
        <label class="check">
          <input
            type="checkbox"
            checked={change.input[field.key] === true}
            onchange={(event) => change.set(field.key, event.currentTarget.checked)}
          />
          {field.label}
        </label>
      {:else}
        <Field
          label={field.label}
          hint={hintOf(field)}
          error={fieldError(field)}
          type={field.kind === 'time' ? 'datetime-local' : 'text'}
          inputmode={field.quantity?.inputmode}
          autocapitalize="off"
          spellcheck="false"
          aria-required={field.required}
          value={String(change.input[field.key] ?? '')}
          oninput={(event) => change.set(field.key, event.currentTarget.value)}
        />
      {/if}
    {/each}

    <div class="preview" aria-live="polite" aria-busy={change.state === 'previewing'}>
      {#if change.error && !refusedField}
        <Notice kind="bad">
          <strong>{t.change.refused}</strong>
          <p class="lines reason">{errorText(change.error, t)}</p>
        </Notice>
      {:else if preview}
        <h3>{t.change.preview}</h3>
        {#if preview.warning}<Notice kind="warn">{preview.warning}</Notice>{/if}
        {#if preview.losses?.length}
          <Losses losses={preview.losses} />
          <!-- It explains why the confirm button is disabled, so it must be visible. -->
          <label class="check" {@attach (label) => label.scrollIntoView({ block: 'nearest' })}>
            <input type="checkbox" bind:checked={change.lossAccepted} />{t.loss.accept}
          </label>
        {/if}
        {#each preview.lines as line, i (i)}<p>{line}</p>{/each}
        {#if preview.moves?.length}
          <ul>
            {#each preview.moves.slice(0, movesShown) as m (m.workspace)}<li>{m.slug}: {m.from} → {m.to}</li>{/each}
            {#if count > movesShown}<li>{t.change.andMore(f.count(count - movesShown))}</li>{/if}
          </ul>
        {/if}
        {#if preview.verdicts?.length}
          <details>
            <summary>{t.workspace.why}</summary>
            <Verdicts verdicts={preview.verdicts} currentCell={preview.currentCell} />
          </details>
        {/if}
      {:else if !change.incomplete && !change.error}
        <Progress label={t.change.trying} />
      {/if}
    </div>

    {#if action.confirmName}
      <Field
        label={t.change.type(action.confirmName)}
        autocapitalize="off"
        spellcheck="false"
        bind:value={change.confirmText}
      />
    {/if}
  </form>
  {#snippet actions()}
    <Button onclick={change.close}>{t.cancel}</Button>
    <Button
      kind={action.danger ? 'danger' : 'primary'}
      type="submit"
      form="change"
      busy={change.state === 'applying'}
      disabled={!change.ready}
    >
      {action.title}
    </Button>
  {/snippet}
</Dialog>

<style>
  form,
  .preview {
    display: grid;
    gap: var(--s3);
  }

  .preview {
    gap: var(--s2);
  }

  .check {
    display: flex;
    align-items: center;
    gap: var(--s2);
    min-height: var(--control);
  }

  h3 {
    font-size: var(--body);
  }

  .lines {
    white-space: pre-line;
    overflow-wrap: anywhere;
  }

  ul {
    margin: 0;
    padding-inline-start: var(--s4);
  }

  summary {
    cursor: pointer;
  }
</style>
