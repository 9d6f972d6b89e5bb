<script lang="ts">
  import Progress from '../../ui/Progress.svelte'
  import Switch from '../../ui/Switch.svelte'
  import { toast } from '../../ui/toasts.svelte'
  import RetentionNote from '../channel/RetentionNote.svelte'
  import { formatSize } from '../files/format'
  import type { Problem, Workspace } from '../model/types'
  import PreviewSettings from '../previews/PreviewSettings.svelte'
  import { t } from '../t'
  import Calls from './Calls.svelte'
  import Loaded from './Loaded.svelte'
  import { loaded } from './resource.svelte'
  import Section from './Section.svelte'
  import { a } from './strings'
  import WorkspaceName from './WorkspaceName.svelte'

  let { workspace }: { workspace: Workspace } = $props()

  const retention = loaded(() => workspace.retention.load(''))
  const notifications = loaded(() => workspace.notifications.load())
  const usage = loaded(() => workspace.files.usage())

  const setHideText = (hide: boolean) =>
    workspace.notifications.setHideText(hide).catch((err: Problem) => toast(err.message, { bad: true }))
</script>

<WorkspaceName {workspace} />
<Section title={t.retention} hint={a.retentionHint}>
  <Loaded resource={retention}><RetentionNote {workspace} channelId="" editable /></Loaded>
</Section>
<Section title={t.notify}>
  <Loaded resource={notifications}>
    <Switch
      label={t.hideText}
      hint={t.hideTextHint}
      checked={workspace.notifications.settings?.hideText ?? false}
      onchange={setHideText}
    />
  </Loaded>
</Section>
<Calls {workspace} />
<PreviewSettings {workspace} />
<Section title={t.storage}>
  <Loaded resource={usage}>
    {#snippet children({ used, quota })}
      {#if quota}
        <p>{t.storageUsedOf(formatSize(used), formatSize(quota))}</p>
        <Progress label={t.storage} value={used} max={quota} />
      {:else}
        <p>{t.storageUsed(formatSize(used))}</p>
      {/if}
    {/snippet}
  </Loaded>
</Section>
