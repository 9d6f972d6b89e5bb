<script lang="ts">
  import { untrack } from 'svelte'
  import Checkbox from '../../../ui/Checkbox.svelte'
  import Field from '../../../ui/Field.svelte'
  import FormDialog from '../../../ui/FormDialog.svelte'
  import Progress from '../../../ui/Progress.svelte'
  import { formatSize } from '../../files/format'
  import type { Workspace } from '../../model/types'
  import Loaded from '../Loaded.svelte'
  import { Resource } from '../resource.svelte'
  import { previewErasure, type ErasurePreview, type Member } from './api'
  import { erasureText as s } from './erasure-strings'

  interface Props {
    workspace: Workspace
    member: Member
    name: string
    onconfirm: (content: boolean) => Promise<void>
    onclose: () => void
  }

  /** Previews and confirms an erasure. Of an erased member, only the messages and files are left to delete. */
  let { workspace, member, name, onconfirm, onclose }: Props = $props()

  let content = $state(false)
  let typed = $state('')

  const preview: Resource<ErasurePreview> = new Resource(() => previewErasure(workspace, member.id, preview.value))
  $effect(() => {
    if (!preview.value || preview.value.next) void untrack(preview.load)
  })

  const deletesContent = $derived(content || !!member.erased)
  /** The complete count is needed only to delete what it counts. */
  const previewed = $derived(!!preview.value && !(deletesContent && preview.value.next))
</script>

<FormDialog
  title={member.erased ? s.deleteContent : s.title(name)}
  action={member.erased ? s.deleteContent : s.erase}
  danger
  disabled={!previewed || typed.trim() !== member.name}
  onsubmit={() => onconfirm(deletesContent)}
  {onclose}
>
  {#if !member.erased}<p>{s.identity}</p>{/if}
  <p>{s.remains}</p>
  <Loaded resource={preview}>
    {#snippet children(found)}
      <p>
        {#if found.next}{s.counting}:{/if}
        <b>{s.amount(found.messages, found.files)}</b>
        {#if found.files > 0}({formatSize(found.file_bytes)}){/if}
      </p>
      {#if found.next}<Progress label={s.counting} value={found.channels_done} max={found.channels} />{/if}
    {/snippet}
  </Loaded>
  {#if !member.erased}<Checkbox label={s.content} hint={s.contentHint} bind:checked={content} />{/if}
  <Field
    label={s.confirm(member.name)}
    hint={s.irreversible}
    autocapitalize="none"
    spellcheck={false}
    bind:value={typed}
  />
</FormDialog>
