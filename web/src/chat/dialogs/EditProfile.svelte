<script lang="ts">
  import { untrack } from 'svelte'
  import Field from '../../ui/Field.svelte'
  import FormDialog from '../../ui/FormDialog.svelte'
  import Select from '../../ui/Select.svelte'
  import { browserTimeZone } from '../model/time-zone.svelte'
  import type { Workspace } from '../model/types'
  import PictureEditor from '../people/PictureEditor.svelte'
  import { t } from '../t'
  import { changedFields } from './changes'

  let { workspace, onclose }: { workspace: Workspace; onclose: () => void } = $props()

  const { displayName, title, pronouns, phone, timeZone } = untrack(() => workspace.me)
  const form = $state({ displayName, title, pronouns, phone, timeZone: timeZone || browserTimeZone() })

  // The browser's list omits aliases, and the saved zone may be one.
  const zones = [...new Set([form.timeZone, 'UTC', ...Intl.supportedValuesOf('timeZone')])]
    .sort()
    .map((zone) => [zone, zone.replaceAll('_', ' ')] as const)

  async function save() {
    const trimmed = { ...form, displayName: form.displayName.trim(), title: form.title.trim() }
    const change = changedFields({ displayName, title, pronouns, phone, timeZone }, trimmed)
    if (change) await workspace.account.updateProfile(change)
  }
</script>

<FormDialog title={t.editProfile} action={t.save} onsubmit={save} {onclose}>
  <PictureEditor {workspace} />
  <Field
    label={t.displayName}
    autofocus
    maxlength={80}
    hint={t.displayNameHint(workspace.me.name)}
    bind:value={form.displayName}
  />
  <Field label={t.jobTitle} maxlength={100} placeholder={t.jobTitleHint} bind:value={form.title} />
  <Select label={t.timeZone} hint={t.timeZoneHint} options={zones} bind:value={form.timeZone} />
  {#await import('../people/ContactFields.svelte') then { default: ContactFields }}
    <ContactFields {workspace} bind:pronouns={form.pronouns} bind:phone={form.phone} />
  {/await}
</FormDialog>
