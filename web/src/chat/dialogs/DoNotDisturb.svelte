<script lang="ts">
  import { untrack } from 'svelte'
  import Checkbox from '../../ui/Checkbox.svelte'
  import Field from '../../ui/Field.svelte'
  import FormDialog from '../../ui/FormDialog.svelte'
  import { language } from '../../ui/language.svelte'
  import Select from '../../ui/Select.svelte'
  import { browserTimeZone } from '../model/time-zone.svelte'
  import type { Workspace } from '../model/types'
  import { t } from '../t'
  import { changedFields } from './changes'
  import { deadlineOptions, resolveDeadline } from './deadlines'

  let { workspace, onclose }: { workspace: Workspace; onclose: () => void } = $props()

  const week = [1, 2, 3, 4, 5, 6, 0]
  // 1 January 2024 was a Monday.
  const weekday = (day: number) => new Date(2024, 0, day).toLocaleDateString(language.tag, { weekday: 'short' })

  const { account } = untrack(() => workspace)
  const { snoozeUntil, schedule } = account.dnd
  const initial = {
    enabled: !!schedule,
    days: [...(schedule?.days ?? week)],
    start: schedule?.start ?? '22:00',
    end: schedule?.end ?? '08:00',
  }
  const form = $state(structuredClone(initial))
  let snooze = $state(String(snoozeUntil))

  function select(day: number, on: boolean) {
    form.days = week.filter((other) => (other === day ? on : form.days.includes(other)))
  }

  async function save() {
    const { enabled, days, start, end } = form
    if (enabled && days.length === 0) throw new Error(t.scheduleNeedsDay)
    if (changedFields(initial, form))
      await account.setSchedule(enabled ? { days: days.toSorted(), start, end } : undefined)
    if (snooze !== String(snoozeUntil)) await account.snooze(resolveDeadline(snooze))
  }
</script>

<FormDialog title={t.presence.dnd} action={t.save} onsubmit={save} {onclose}>
  <Select
    label={t.pauseNotifications}
    hint={t.dndHint}
    options={deadlineOptions(t.notPaused, snoozeUntil, ['tomorrow', 'nextWeek'])}
    bind:value={snooze}
  />
  <Checkbox
    label={t.schedule}
    hint={t.scheduleHint(workspace.me.timeZone || browserTimeZone())}
    bind:checked={form.enabled}
  />
  {#if form.enabled}
    <div class="times">
      <Field label={t.scheduleStart} type="time" required bind:value={form.start} />
      <Field label={t.scheduleEnd} type="time" required bind:value={form.end} />
    </div>
    <fieldset>
      <legend>{t.scheduleDays}</legend>
      {#each week as day (day)}
        <label>
          <input type="checkbox" bind:checked={() => form.days.includes(day), (on) => select(day, on)} />{weekday(day)}
        </label>
      {/each}
    </fieldset>
  {/if}
</FormDialog>

<style>
  .times {
    display: grid;
    grid-template-columns: 1fr 1fr;
    gap: var(--s3);
  }

  fieldset {
    display: flex;
    gap: var(--s1);
    margin: 0;
    padding: 0;
    border: 0;
  }

  legend {
    padding: 0 0 var(--s1);
    font-weight: 550;
  }

  label {
    display: grid;
    flex: 1;
    justify-items: center;
    padding: var(--s1) 0;
    border: 1px solid var(--edge);
    border-radius: var(--round);
    font-size: var(--small);
    cursor: pointer;
  }

  label:has(:checked) {
    border-color: var(--accent);
    background: var(--accent-soft);
  }
</style>
