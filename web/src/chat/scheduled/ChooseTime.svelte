<script lang="ts">
  import { untrack } from 'svelte'
  import Button from '../../ui/Button.svelte'
  import Field from '../../ui/Field.svelte'
  import FormDialog from '../../ui/FormDialog.svelte'
  import type { Workspace } from '../model/types'
  import { t } from '../t'
  import { timeZoneOf } from './api.svelte'
  import { s } from './strings'
  import { localTime, nextMorning, resolvePreset, type Preset, type When } from './times'

  interface Props {
    workspace: Workspace
    /** A reminder has presets here. A message has them in the menu next to Send. */
    reminder: boolean
    submit: (when: When) => Promise<void>
    onclose: () => void
  }

  let { workspace, reminder, submit, onclose }: Props = $props()

  const zone = timeZoneOf(untrack(() => workspace))
  const { tomorrow, monday } = t.sendLaterChoices
  const presets = Object.entries({ ...s.delays, tomorrow, monday }) as [Preset, string][]
  let time = $state(nextMorning('tomorrow', zone))
  /** The preset that is submitting the form. */
  let chosen: Preset | undefined

  function choose(preset: Preset, form: HTMLFormElement | null) {
    chosen = preset
    form?.dispatchEvent(new SubmitEvent('submit', { cancelable: true })) // skips the validation of the custom time
    chosen = undefined
  }

  async function onsubmit() {
    if (!chosen && time <= localTime(Date.now(), zone)) throw new Error(s.past)
    await submit(chosen ? resolvePreset(chosen, zone) : { local_time: time })
  }
</script>

<FormDialog
  title={reminder ? s.remindTitle : t.sendLater}
  action={reminder ? s.setReminder : s.schedule}
  {onsubmit}
  {onclose}
>
  {#if reminder}
    <div>
      {#each presets as [preset, label], i (preset)}
        <Button autofocus={i === 0} onclick={(event) => choose(preset, event.currentTarget.form)}>{label}</Button>
      {/each}
    </div>
  {/if}
  <Field label={s.time} hint={s.zone(zone)} type="datetime-local" required bind:value={time} />
</FormDialog>

<style>
  div {
    display: flex;
    flex-wrap: wrap;
    gap: var(--s2);
  }
</style>
