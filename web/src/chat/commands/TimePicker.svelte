<script lang="ts">
  import { tick, untrack } from 'svelte'
  import Field from '../../ui/Field.svelte'
  import Select from '../../ui/Select.svelte'
  import TextArea from '../../ui/TextArea.svelte'
  import { toast } from '../../ui/toasts.svelte'
  import { toInput, toMessageText } from '../messages/edit.svelte'
  import MessageDialog from '../messages/MessageDialog.svelte'
  import type { Timeline, Workspace } from '../model/types'
  import { create, repeats, timeZoneOf } from '../scheduled/api.svelte'
  import { s } from '../scheduled/strings'
  import { formatDue, localTime, nextMorning } from '../scheduled/times'
  import { t } from '../t'
  import { requestPreview } from './preview'
  import { formatSchedule } from './reminders'
  import { timeText } from './time-strings'

  interface Props {
    workspace: Workspace
    timeline: Timeline
    /** Without it, the dialog pauses notifications. */
    reminder?: { channelId?: string; text: string }
    ondone: () => void
    onclose: () => void
  }

  /** Completes a `/remind` or `/dnd` whose time was refused. The draft stays until that has succeeded. */
  let { workspace, timeline, reminder, ondone, onclose }: Props = $props()

  const zone = untrack(() => timeZoneOf(workspace))
  let text = $state(untrack(() => toInput(reminder?.text ?? '', workspace)))
  let time = $state(nextMorning('tomorrow', zone))
  let repeat = $state('never')

  async function remind(): Promise<string> {
    const request = { channel_id: reminder?.channelId, text: toMessageText(text, workspace), local_time: time, repeat }
    const item = await create(workspace, { kind: 'reminder', ...request })
    return timeText.reminderSet(formatSchedule(item.at, item.time_zone, item.repeat))
  }

  async function pause(): Promise<string> {
    const { account } = workspace
    // The server converts the time from the profile's zone.
    const [end = ''] = (await requestPreview(workspace, 'dnd', `until ${time}`)).args ?? []
    const confirmation = timeText.paused(formatDue(end, zone))
    await account.snooze(Date.parse(end))
    return confirmation
  }

  async function onsubmit() {
    if (time <= localTime(Date.now(), zone)) throw new Error(s.past)
    const [target, typed, done] = [timeline, timeline.draft, ondone]
    toast(await (reminder ? remind() : pause()))
    if (target.draft === typed) target.draft = ''
    await tick() // the composer can take the focus only after this dialog has closed
    done()
  }
</script>

<MessageDialog
  title={reminder ? s.reminder : t.pauseNotifications}
  action={reminder ? s.setReminder : t.save}
  outgoing={{ workspace, channelId: reminder?.channelId ?? '', text }}
  {onsubmit}
  {onclose}
>
  {#if reminder}<TextArea label={s.text} rows={2} required bind:value={text} />{/if}
  <Field
    label={reminder ? s.time : timeText.until}
    hint={s.zone(zone)}
    type="datetime-local"
    required
    bind:value={time}
  />
  {#if reminder}
    <Select label={s.repeat} options={repeats.map((name) => [name, s.repeats[name]])} bind:value={repeat} />
  {/if}
</MessageDialog>
