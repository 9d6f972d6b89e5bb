<script lang="ts">
  import Button from '../../ui/Button.svelte'
  import Field from '../../ui/Field.svelte'
  import { toast } from '../../ui/toasts.svelte'
  import { toApiError } from '../model/problem'
  import type { Workspace } from '../model/types'
  import Section from './Section.svelte'
  import { a } from './strings'
  import WorkspaceIcon from './WorkspaceIcon.svelte'
  import Unsaved from './Unsaved.svelte'

  let { workspace }: { workspace: Workspace } = $props()

  let name = $derived(workspace.name)
  let busy = $state(false)
  let problem = $state('')

  async function save(event: SubmitEvent) {
    event.preventDefault()
    if (busy) return
    busy = true
    problem = ''
    try {
      const saved = await workspace.api.call<{ name: string }>('PUT', '/api/v1/admin/workspace/name', {
        body: { name },
      })
      name = workspace.name = saved.name
      toast(a.renamed)
    } catch (err) {
      problem = toApiError(err).message
    } finally {
      busy = false
    }
  }
</script>

<Section title={a.workspace}>
  <form onsubmit={save}>
    <Field label={a.workspaceName} hint={a.workspaceNameHint} maxlength={80} error={problem} bind:value={name} />
    <Button type="submit" {busy}>{a.rename}</Button>
    {#if name !== workspace.name}<Unsaved />{/if}
  </form>
  <WorkspaceIcon {workspace} />
</Section>

<style>
  form {
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    justify-items: start;
    gap: var(--s3);
  }

  form > :global(.field) {
    justify-self: stretch;
  }
</style>
