<script lang="ts">
  import Button from '../../ui/Button.svelte'
  import Field from '../../ui/Field.svelte'
  import { toast } from '../../ui/toasts.svelte'
  import { toApiError } from '../model/problem'
  import type { Workspace } from '../model/types'
  import { iconText } from '../workspace-icon'
  import { a } from './strings'
  import Unsaved from './Unsaved.svelte'

  let { workspace }: { workspace: Workspace } = $props()

  let typed = $derived(workspace.icon ?? '')
  let busy = $state(false)
  let error = $state('')

  async function save(event: SubmitEvent) {
    event.preventDefault()
    const icon = typed.trim()
    const lengthMax = /\p{Extended_Pictographic}|\p{Regional_Indicator}/u.test(icon) ? 1 : 2
    error = [...new Intl.Segmenter().segment(icon)].length > lengthMax ? a.iconTooLong : ''
    if (error) return
    busy = true
    try {
      await workspace.api.call('PUT', '/api/v1/admin/workspace/icon', { body: { icon } })
      workspace.icon = icon
      toast(a.iconSaved)
    } catch (err) {
      error = toApiError(err).message
    } finally {
      busy = false
    }
  }
</script>

<form onsubmit={save}>
  <Field
    label={a.workspaceIcon}
    hint={a.iconHint}
    placeholder={iconText({ name: workspace.name })}
    {error}
    bind:value={typed}
  />
  <div><Button type="submit" {busy}>{a.setIcon}</Button></div>
  {#if typed.trim() !== (workspace.icon ?? '')}<Unsaved />{/if}
</form>

<style>
  form {
    display: grid;
    gap: var(--s3);
  }
</style>
