<script lang="ts">
  import { Download } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import Checkbox from '../../ui/Checkbox.svelte'
  import CopyField from '../../ui/CopyField.svelte'
  import Notice from '../../ui/Notice.svelte'
  import type { Problem, Workspace } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import Section from './Section.svelte'
  import { a } from './strings'

  let { workspace }: { workspace: Workspace } = $props()
  const nav = getNavigation()

  let withPrivate = $state(false)
  let busy = $state(false)
  let problem = $state('')
  let started = $state(false)

  async function download(includePrivate: boolean) {
    started = false
    const { download_path } = await workspace.api.post<{ download_path: string }>(
      '/api/v1/admin/exports',
      { private: includePrivate },
      { idempotent: false },
    )
    // With a link, the browser streams the archive to disk and shows its progress.
    const href = `${download_path}?session=${encodeURIComponent(workspace.session)}`
    Object.assign(document.createElement('a'), { href, download: '' }).click()
    started = true
  }

  function start() {
    problem = ''
    if (withPrivate && workspace.me.owner) {
      const run = () => download(true)
      return nav.confirm({ title: a.exportPrivate, text: a.confirmExportPrivate, action: a.downloadExport, run })
    }
    busy = true
    download(false)
      .catch((err: Problem) => (problem = err.message))
      .finally(() => (busy = false))
  }
</script>

<Section hint={a.exportHint}>
  {#if workspace.me.owner}
    <Checkbox label={a.exportPrivate} hint={a.exportPrivateHint} bind:checked={withPrivate} />
  {:else}
    <p>{a.exportPrivateOwnersOnly}</p>
  {/if}
  <div><Button kind="primary" icon={Download} {busy} onclick={start}>{a.downloadExport}</Button></div>
  {#if problem}<Notice kind="bad">{problem}</Notice>{:else if started}<Notice>{a.exportStarted}</Notice>{/if}
</Section>
<Section title={a.exportCli} hint={a.exportCliHint}>
  <CopyField label={a.command} value="parley export slack {workspace.slug}.zip --workspace {workspace.slug}" />
</Section>
