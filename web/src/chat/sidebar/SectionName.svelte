<script lang="ts">
  import Field from '../../ui/Field.svelte'
  import FormDialog from '../../ui/FormDialog.svelte'
  import type { Workspace } from '../model/types'
  import { t } from '../t'
  import { s } from './strings'

  interface Props {
    workspace: Workspace
    /** The section to rename. Without it, the dialog creates one. */
    sectionId?: string
    /** The conversation to move to the new section. */
    channelId?: string
    onclose: () => void
  }

  let { workspace, sectionId, channelId, onclose }: Props = $props()

  // The server sorts new sections by ID. A retry uses the same one.
  const newId = Date.now().toString(36) + Math.random().toString(36).slice(2, 8)
  // svelte-ignore state_referenced_locally
  let name = $state(workspace.sections.all.find(({ id }) => id === sectionId)?.name ?? '')

  async function save() {
    const [{ sections }, moved] = [workspace, channelId]
    if (sectionId) return sections.change(sectionId, { name })
    await sections.create(newId, name)
    if (moved) await sections.move(moved, newId)
  }
</script>

<FormDialog
  title={sectionId ? s.renameSection : s.newSection}
  action={sectionId ? t.save : t.create}
  disabled={!name.trim()}
  onsubmit={save}
  {onclose}
>
  <Field label={t.name} autofocus required maxlength={60} bind:value={name} />
</FormDialog>
