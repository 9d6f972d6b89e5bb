<script lang="ts">
  import Checkbox from '../../../ui/Checkbox.svelte'
  import Field from '../../../ui/Field.svelte'
  import FormDialog from '../../../ui/FormDialog.svelte'
  import type { Workspace } from '../../model/types'
  import { t } from '../../t'
  import ChannelPicker, { type PickedChannel } from '../ChannelPicker.svelte'
  import { a } from '../strings'
  import { createWebhook, type Webhook } from './api'

  interface Props {
    workspace: Workspace
    oncreated: (webhook: Webhook & { path: string }) => void
    onclose: () => void
  }

  let { workspace, oncreated, onclose }: Props = $props()

  let selected = $state.raw<readonly PickedChannel[]>([])
  let name = $state('')
  let locked = $state(false)

  async function create() {
    const request = { channel_id: selected[0]?.id ?? '', name: name.trim() || undefined, locked }
    oncreated(await createWebhook(workspace, request))
  }
</script>

<FormDialog title={a.newWebhook} action={t.create} disabled={selected.length === 0} onsubmit={create} {onclose}>
  <ChannelPicker {workspace} label={t.channel} single bind:selected />
  <Field label={t.name} hint={a.webhookNameHint} placeholder="incoming-webhook" maxlength={80} bind:value={name} />
  <Checkbox label={a.locked} hint={a.lockedHint} bind:checked={locked} />
</FormDialog>
