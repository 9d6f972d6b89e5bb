<script lang="ts">
  import Dialog from '../../ui/Dialog.svelte'
  import Notice from '../../ui/Notice.svelte'
  import Progress from '../../ui/Progress.svelte'
  import Switch from '../../ui/Switch.svelte'
  import RetentionNote from '../channel/RetentionNote.svelte'
  import { formatSize } from '../files/format'
  import type { Problem, Workspace } from '../model/types'
  import { t } from '../t'

  /** The settings that only admins can change. */
  let { workspace, onclose }: { workspace: Workspace; onclose: () => void } = $props()

  const { notifications, files } = $derived(workspace)
  let problem = $state('')
  const report = (err: Problem) => void (problem = err.message)

  // The parent recreates this component when the workspace changes.
  // svelte-ignore state_referenced_locally
  const [, usage] = [notifications.load().catch(report), files.usage().catch(report)]

  function setHideText(hide: boolean) {
    problem = ''
    return notifications.setHideText(hide).catch(report)
  }
</script>

<Dialog title={t.workspaceSettings} {onclose}>
  {#if problem}<Notice kind="bad">{problem}</Notice>{/if}
  <section>
    <h3>{t.notify}</h3>
    <Switch
      label={t.hideText}
      hint={t.hideTextHint}
      checked={notifications.settings?.hideText ?? false}
      disabled={!notifications.settings}
      onchange={setHideText}
    />
  </section>
  <section>
    <h3>{t.retention}</h3>
    <RetentionNote {workspace} channelId="" editable />
  </section>
  <section>
    <h3>{t.storage}</h3>
    {#await usage then storage}
      {#if storage?.quota}
        <p>{t.storageUsedOf(formatSize(storage.used), formatSize(storage.quota))}</p>
        <Progress label={t.storage} value={storage.used} max={storage.quota} />
      {:else if storage}
        <p>{t.storageUsed(formatSize(storage.used))}</p>
      {/if}
    {/await}
  </section>
</Dialog>

<style>
  section {
    display: grid;
    gap: var(--s2);
    padding: var(--s3) 0;
  }

  section + section {
    border-top: 1px solid var(--line);
  }

  h3 {
    font-size: var(--body);
  }

  p {
    color: var(--quiet);
    font-size: var(--small);
  }
</style>
