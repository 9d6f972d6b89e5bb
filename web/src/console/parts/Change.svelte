<script lang="ts">
  import Button from '../../ui/Button.svelte'
  import Dialog from '../../ui/Dialog.svelte'
  import Field from '../../ui/Field.svelte'
  import Notice from '../../ui/Notice.svelte'
  import Progress from '../../ui/Progress.svelte'
  import { toast } from '../../ui/toasts.svelte'
  import type { Action, Field as FieldSpec } from '../actions/action'
  import { change } from '../model/change.svelte'
  import { route } from '../model/route.svelte'
  import { i18n } from '../strings/i18n.svelte'
  import Choice from './Choice.svelte'
  import Verdicts from './Verdicts.svelte'

  /** The dialog for an action: its form, the dry-run preview and the confirm button. */
  let { action }: { action: Action } = $props()
  const { t, f } = $derived(i18n)
  const movesShown = 12
  const fields = $derived(action.fields ?? [])
  const preview = $derived(change.error ? undefined : change.preview)
  const count = $derived(preview?.count ?? preview?.moves?.length ?? 0)

  const fieldError = (field: FieldSpec) =>
    field.api && change.error?.field.startsWith(field.api) ? change.error.message : undefined
  const hasFieldError = $derived(fields.some(fieldError))

  async function submit(event?: SubmitEvent) {
    event?.preventDefault()
    const submitted = action // the prop is cleared when the dialog closes
    if (!(await change.confirm())) return
    const to = submitted.redirect?.(change.values)
    change.close()
    toast(`${submitted.title}: ${t.change.done}`)
    if (to) route.go(to)
  }
</script>

<Dialog title={action.title} onclose={change.close} wide={!!preview?.verdicts?.length}>
  <form id="change" onsubmit={submit} novalidate>
    {#each fields as field (field.key)}
      {#if field.kind === 'select'}
        <Choice
          label={field.label}
          value={String(change.values[field.key] ?? '')}
          options={field.options ?? []}
          onchoose={(value) => change.set(field.key, value)}
        />
      {:else if field.kind === 'check'}
        <label class="check">
          <input
            type="checkbox"
            checked={change.values[field.key] === true}
            onchange={(event) => change.set(field.key, event.currentTarget.checked)}
          />
          {field.label}
        </label>
      {:else}
        <Field
          label={field.label}
          hint={field.hint}
          error={fieldError(field)}
          type={field.kind === 'time' ? 'datetime-local' : 'text'}
          inputmode={field.kind === 'number' ? 'decimal' : undefined}
          autocapitalize="off"
          spellcheck="false"
          aria-required={field.required}
          value={String(change.values[field.key] ?? '')}
          oninput={(event) => change.set(field.key, event.currentTarget.value)}
        />
      {/if}
    {/each}

    <div class="preview" aria-live="polite" aria-busy={change.state === 'previewing'}>
      {#if change.error && !hasFieldError}
        <Notice kind="bad">
          <strong>{t.change.refused}</strong>
          <p class="lines">{change.error.kind === 'unknown' ? t.change.unknown : change.error.message}</p>
        </Notice>
      {:else if preview}
        <h3>{t.change.preview}</h3>
        {#each preview.lines as line (line)}<p>{line}</p>{/each}
        {#if preview.warning}<Notice kind="warn">{preview.warning}</Notice>{/if}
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
