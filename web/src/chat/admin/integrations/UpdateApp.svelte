<script lang="ts">
  import FormDialog from '../../../ui/FormDialog.svelte'
  import { toast } from '../../../ui/toasts.svelte'
  import type { Workspace } from '../../model/types'
  import { t } from '../../t'
  import { a } from '../strings'
  import { updateApp, type App, type Bot } from './api'
  import ManifestField from './ManifestField.svelte'
  import ManifestPreview from './ManifestPreview.svelte'

  interface Props {
    workspace: Workspace
    bot: Bot
    onsaved: () => void
    onclose: () => void
  }

  let { workspace, bot, onsaved, onclose }: Props = $props()

  let manifest = $state('')
  let checked = $state.raw<App>()
  const entered = $derived(manifest.trim() !== '')
  const check = () => updateApp(workspace, bot.id, { manifest, dry_run: true })

  async function save() {
    await updateApp(workspace, bot.id, { manifest })
    toast(a.saved)
    onsaved()
  }
</script>

<FormDialog title={a.manifestOf(bot.name)} action={t.save} disabled={!entered || !checked} onsubmit={save} {onclose}>
  <p>{a.replaceManifestHint}</p>
  <ManifestField bind:value={manifest} />
  {#if entered}<ManifestPreview input={manifest} {check} bind:checked />{/if}
</FormDialog>
