<script lang="ts">
  import { untrack } from 'svelte'
  import Field from '../../ui/Field.svelte'
  import FormDialog from '../../ui/FormDialog.svelte'
  import type { Channel, Workspace } from '../model/types'
  import { t } from '../t'
  import { saveBookmark, type Bookmark } from './bookmarks'
  import { c } from './strings'

  interface Props {
    workspace: Workspace
    channel: Channel
    /** Undefined for a new bookmark. */
    bookmark?: Bookmark
    onclose: () => void
  }

  let { workspace, channel, bookmark, onclose }: Props = $props()
  const form = $state({ id: '', title: '', url: '', ...untrack(() => bookmark) })
</script>

<FormDialog
  title={form.id ? c.editBookmark : t.addBookmark}
  action={t.save}
  disabled={!form.url.trim()}
  onsubmit={() => saveBookmark(workspace, channel, form)}
  {onclose}
>
  <Field label={c.link} hint={c.linkHint} inputmode="url" autocapitalize="off" autofocus bind:value={form.url} />
  <Field label={c.title} hint={c.titleHint} maxlength={100} bind:value={form.title} />
</FormDialog>
