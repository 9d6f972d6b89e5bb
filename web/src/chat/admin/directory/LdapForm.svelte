<script lang="ts">
  import { tick, untrack } from 'svelte'
  import Button from '../../../ui/Button.svelte'
  import Field from '../../../ui/Field.svelte'
  import { language } from '../../../ui/language.svelte'
  import Notice from '../../../ui/Notice.svelte'
  import Select from '../../../ui/Select.svelte'
  import TextArea from '../../../ui/TextArea.svelte'
  import { toast } from '../../../ui/toasts.svelte'
  import { formatDuration, msPer, parseDuration } from '../../../ui/values'
  import type { Problem, Workspace } from '../../model/types'
  import { serverMessage } from '../../server-text'
  import { t } from '../../t'
  import { a } from '../strings'
  import {
    defaultIntervalSeconds,
    saveConfig,
    schemaFields,
    testConfig,
    textFields,
    type Config,
    type Settings,
    type Step,
    type TextField,
  } from './api'
  import { d } from './strings'
  import Unsaved from '../Unsaved.svelte'

  interface Props {
    workspace: Workspace
    settings: Settings
    onsave: () => Promise<void>
    oncancel: () => void
    onremove: () => void
  }

  /** The settings of the LDAP server, which an owner can test before saving them. */
  let { workspace, settings, onsave, oncancel, onremove }: Props = $props()

  const textsOf = (config: Config) =>
    Object.fromEntries(textFields.map((name) => [name, config[name]?.trim() ?? ''])) as Record<TextField, string>

  const [minIntervalSeconds, maxIntervalSeconds] = [5, 86_400]
  const stored = untrack(() => settings.config)
  const texts = $state(textsOf(stored))
  let kind = $state(stored.kind ?? 'openldap')
  let interval = $state(formatDuration((stored.interval_seconds ?? defaultIntervalSeconds) * msPer.s, language.tag))
  let password = $state('')
  let showSchema = $state(schemaFields.some((name) => stored[name]))
  let busy = $state<'test' | 'save'>()
  let problem = $state.raw<Problem>()
  let steps = $state.raw<Step[]>()
  let form = $state<HTMLFormElement>()
  let intervalInput = $state<HTMLInputElement>()

  const seconds = $derived((parseDuration(interval, language.tag, 's') ?? 0) / msPer.s)
  const intervalValid = $derived(
    Number.isInteger(seconds) && seconds >= minIntervalSeconds && seconds <= maxIntervalSeconds,
  )
  const unchanged = (name: TextField) => texts[name].trim() === (stored[name]?.trim() ?? '')
  const keepsPassword = $derived(settings.configured && unchanged('url') && unchanged('ca') && unchanged('bind_dn'))
  const changed = $derived(
    password !== '' ||
      !textFields.every(unchanged) ||
      kind !== (stored.kind ?? 'openldap') ||
      seconds !== (stored.interval_seconds ?? defaultIntervalSeconds),
  )
  const failed = $derived(steps?.find((step) => step.error))
  const fields: string[] = [...textFields, 'bind_password', 'interval_seconds']
  const errorOf = (name: string) => (problem?.field === name ? problem.message : undefined)

  async function submit(action: 'test' | 'save', event: Event) {
    event.preventDefault()
    if (busy || !form?.reportValidity()) return
    if (!intervalValid) return intervalInput?.focus()
    busy = action
    problem = steps = undefined
    const config: Config = { ...stored, ...textsOf(texts), kind, interval_seconds: seconds }
    config.bind_password = password || undefined
    if (unchanged('ca')) config.ca = stored.ca // removing its final line break would count as a change
    try {
      if (action === 'test') {
        steps = await testConfig(workspace, config)
      } else {
        await saveConfig(workspace, config)
        await onsave()
        toast(a.saved)
      }
    } catch (err) {
      problem = err as Problem
      showSchema ||= schemaFields.some(errorOf)
      await tick()
      form?.querySelector<HTMLElement>('[aria-invalid]')?.focus()
    } finally {
      busy = undefined
    }
  }
</script>

{#snippet field(name: TextField, placeholder?: string, required = false)}
  <Field
    label={d.fields[name]}
    hint={d.hints[name]}
    dir="ltr"
    autocapitalize="none"
    spellcheck={false}
    {placeholder}
    {required}
    error={errorOf(name)}
    bind:value={texts[name]}
  />
{/snippet}

<form bind:this={form} onsubmit={(event) => submit('save', event)} oninput={() => (steps = undefined)}>
  <Select label={d.kind} options={Object.entries(d.kinds)} bind:value={kind} />
  {@render field('url', 'ldaps://ldap.example.com', true)}
  <TextArea label={d.fields.ca} hint={d.hints.ca} spellcheck={false} error={errorOf('ca')} bind:value={texts.ca} />
  {@render field('bind_dn', 'cn=parley,dc=example,dc=com', true)}
  <Field
    label={d.password}
    type="password"
    autocomplete="new-password"
    hint={keepsPassword ? d.passwordStored : undefined}
    required={!keepsPassword}
    error={errorOf('bind_password')}
    bind:value={password}
  />
  {@render field('user_base_dn', 'ou=users,dc=example,dc=com', true)}
  {@render field('group_base_dn')}
  <Field
    label={d.interval}
    required
    error={intervalValid ? errorOf('interval_seconds') : d.intervalRange}
    bind:element={intervalInput}
    bind:value={interval}
  />
  <details bind:open={showSchema}>
    <summary>{d.schema}</summary>
    <div class="schema">
      <p>{d.schemaHint}</p>
      {#each schemaFields as name (name)}{@render field(name, settings.defaults[kind]?.[name])}{/each}
    </div>
  </details>
  {#if problem && !fields.includes(problem.field ?? '')}<Notice kind="bad">{problem.message}</Notice>{/if}
  {#if failed}
    <Notice kind="bad">{serverMessage(failed.error ?? '')}</Notice>
  {:else if steps}
    <Notice>
      <p>{d.testPassed}</p>
      {#each steps as { name, sample, disabled } (name)}
        {#if name === 'users' || name === 'groups'}<p>
            {d.samples[name]}: <bdi>{sample?.join(', ') ?? d.none}</bdi>
          </p>{/if}
        {#if disabled !== undefined}<p>{d.disabledUsers}: {disabled}</p>{/if}
      {/each}
    </Notice>
    {#each steps.flatMap((step) => step.warnings ?? []) as warning, index (index)}
      <Notice kind="warn">{serverMessage(warning)}</Notice>
    {/each}
  {/if}
  <div class="buttons">
    <Button type="submit" kind="primary" busy={busy === 'save'}>{t.save}</Button>
    <Button busy={busy === 'test'} onclick={(event) => submit('test', event)}>{d.test}</Button>
    <Button onclick={oncancel}>{t.cancel}</Button>
    {#if settings.configured}<Button kind="danger" onclick={onremove}>{d.remove}</Button>{/if}
  </div>
  {#if changed}<Unsaved submit />{/if}
</form>

<style>
  form,
  .schema {
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    gap: var(--s4);
    overflow-wrap: anywhere;
  }

  summary {
    padding-block: var(--s2);
    font-weight: 550;
    cursor: pointer;
  }

  .schema p {
    color: var(--quiet);
  }

  .buttons {
    display: flex;
    flex-wrap: wrap;
    gap: var(--s2);
  }
</style>
