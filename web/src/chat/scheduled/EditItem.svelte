<script lang="ts">
  import { untrack } from 'svelte'
  import Field from '../../ui/Field.svelte'
  import Select from '../../ui/Select.svelte'
  import { toInput, toMessageText } from '../messages/edit.svelte'
  import MessageDialog from '../messages/MessageDialog.svelte'
  import MessageField from '../messages/MessageField.svelte'
  import type { Workspace } from '../model/types'
  import { t } from '../t'
  import { repeats, update, type Item } from './api.svelte'
  import { describeRepeat } from './recurrence'
  import { s } from './strings'
  import { localTime } from './times'

  let { workspace, item, onclose }: { workspace: Workspace; item: Item; onclose: () => void } = $props()

  const initial = untrack(() => ({ text: toInput(item.text, workspace), time: item.local_time, repeat: item.repeat }))
  const form = $state({ ...initial })
  const outgoing = $derived({ workspace, channelId: item.channel_id ?? '', text: form.text, previous: initial.text })
  const choices = [...new Set([...repeats, initial.repeat])]

  async function save() {
    // An unchanged time is not sent, because the field has no seconds. A failed item needs a new time.
    const newTime = form.time !== initial.time || item.state === 'failed'
    if (newTime && form.time <= localTime(Date.now(), item.time_zone)) throw new Error(s.past)
    await update(workspace, item.id, {
      text: form.text === initial.text ? undefined : toMessageText(form.text, workspace),
      local_time: newTime ? form.time : undefined,
      repeat: form.repeat,
    })
  }
</script>

<MessageDialog title={s.edit} action={t.save} disabled={!item.link && !form.text} {outgoing} onsubmit={save} {onclose}>
  <MessageField {workspace} channelId={outgoing.channelId} label={s.text} bind:value={form.text} />
  <Field label={s.time} hint={s.zone(item.time_zone)} type="datetime-local" required bind:value={form.time} />
  {#if item.kind === 'reminder'}
    <Select label={s.repeat} options={choices.map((name) => [name, describeRepeat(name)])} bind:value={form.repeat} />
  {/if}
</MessageDialog>
