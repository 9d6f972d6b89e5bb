<script lang="ts">
  import Button from '../../../ui/Button.svelte'
  import Notice from '../../../ui/Notice.svelte'
  import Select from '../../../ui/Select.svelte'
  import { toast } from '../../../ui/toasts.svelte'
  import { changedFields } from '../../dialogs/changes'
  import { defaultRules, type Action, type Level, type Rules } from '../../model/permissions'
  import { toApiError } from '../../model/problem'
  import type { Workspace } from '../../model/types'
  import { t } from '../../t'
  import Loaded from '../Loaded.svelte'
  import { loaded } from '../resource.svelte'
  import Section from '../Section.svelte'
  import { describeWindow } from './labels'
  import { p } from './strings'
  import Unsaved from '../Unsaved.svelte'

  let { workspace }: { workspace: Workspace } = $props()

  const byRole: Level[] = ['members', 'admins']
  const byChannel: Level[] = ['members', 'creator', 'admins']
  const presets = [-1, 0, 60, 300, 1_800, 3_600, 86_400, 604_800]

  let form = $state({ ...defaultRules })
  let problem = $state('')
  let busy = $state(false)

  const stored = loaded(() => workspace.api.get<Rules>('/api/v1/permissions').then(show))

  function show(rules: Rules): Rules {
    form = { ...rules }
    if (workspace.permissions) workspace.permissions.rules = rules
    return rules
  }

  /** Returns the options for the edit window. They include the current one, which the CLI may have set. */
  function windows(current: number): [string, string][] {
    const all = presets.includes(current) ? presets : [...presets, current].sort((a, b) => a - b)
    return all.map((seconds) => [String(seconds), describeWindow(seconds)])
  }

  /** Sends only the changed permissions, so that it keeps another admin's changes to the others. */
  async function save(event: SubmitEvent, before: Rules) {
    event.preventDefault()
    busy = true
    problem = ''
    try {
      const body = changedFields(before, $state.snapshot(form)) ?? {}
      stored.value = show(await workspace.api.call<Rules>('PATCH', '/api/v1/admin/permissions', { body }))
      toast(p.saved)
    } catch (err) {
      problem = toApiError(err).message
    } finally {
      busy = false
    }
  }
</script>

{#snippet choice(action: Action, levels: Level[])}
  <Select
    label={p.actions[action]}
    hint={p.hints[action]}
    options={levels.map((level) => [level, p.levels[level]])}
    bind:value={() => form[action], (level) => (form[action] = level as Level)}
  />
{/snippet}

<Loaded resource={stored}>
  {#snippet children(rules)}
    <form onsubmit={(event) => save(event, rules)}>
      <Section title={p.sections.channels}>
        <div class="fields">
          {@render choice('create_public_channels', byRole)}
          {@render choice('create_private_channels', byRole)}
          {@render choice('archive_channels', byChannel)}
          {@render choice('change_topics', byChannel)}
        </div>
      </Section>
      <Section title={p.sections.messages}>
        <div class="fields">
          {@render choice('notify_everyone', ['everyone', ...byRole])}
          <Select
            label={p.editWindow}
            hint={p.editWindowHint}
            options={windows(rules.edit_window_s)}
            bind:value={() => String(form.edit_window_s), (seconds) => (form.edit_window_s = Number(seconds))}
          />
        </div>
      </Section>
      <Section title={p.sections.workspace}>
        <div class="fields">
          {@render choice('invite', byRole)}
          {@render choice('manage_emoji', byRole)}
          {@render choice('manage_groups', byRole)}
        </div>
      </Section>
      {#if problem}<Notice kind="bad">{problem}</Notice>{/if}
      <div><Button type="submit" kind="primary" {busy}>{t.save}</Button></div>
      {#if changedFields(rules, form)}<Unsaved submit />{/if}
    </form>
  {/snippet}
</Loaded>

<style>
  form {
    display: grid;
    gap: var(--s6);
  }

  .fields {
    display: grid;
    grid-template-columns: repeat(auto-fill, minmax(min(20rem, 100%), 1fr));
    align-items: start;
    gap: var(--s4);
  }
</style>
