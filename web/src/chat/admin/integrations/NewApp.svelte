<script lang="ts">
  import Field from '../../../ui/Field.svelte'
  import FormDialog from '../../../ui/FormDialog.svelte'
  import type { Workspace } from '../../model/types'
  import { t } from '../../t'
  import ChannelPicker, { type PickedChannel } from '../ChannelPicker.svelte'
  import { a } from '../strings'
  import { createApp, type App, type BotTokens } from './api'
  import ManifestField from './ManifestField.svelte'
  import ManifestPreview from './ManifestPreview.svelte'

  interface Props {
    workspace: Workspace
    oncreated: (bot: BotTokens) => void
    onclose: () => void
  }

  let { workspace, oncreated, onclose }: Props = $props()

  let manifest = $state('')
  let name = $state('')
  let channels = $state.raw<readonly PickedChannel[]>([])
  let checked = $state.raw<App>()
  const input = $derived({ manifest, name: name.trim() })
  const entered = $derived(manifest.trim() !== '')

  async function create() {
    oncreated(await createApp(workspace, { ...input, channel_ids: channels.map((c) => c.id) }))
  }
</script>

<FormDialog title={a.newApp} action={t.create} disabled={!entered || !checked} onsubmit={create} {onclose}>
  <ManifestField bind:value={manifest} />
  {#if entered}
    <ManifestPreview {input} check={() => createApp(workspace, { ...input, dry_run: true })} bind:checked />
    <Field
      label={a.appBotName}
      hint={checked ? a.botNameHint(checked.name) : a.appBotNameHint}
      placeholder={checked?.name}
      maxlength={80}
      bind:value={name}
    />
    <ChannelPicker {workspace} label={t.channels} hint={a.appChannelsHint} bind:selected={channels} />
  {/if}
</FormDialog>
