<script lang="ts">
  import Button from '../../ui/Button.svelte'
  import Dialog from '../../ui/Dialog.svelte'
  import Notice from '../../ui/Notice.svelte'
  import Progress from '../../ui/Progress.svelte'
  import type { Message, Problem, Workspace } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import { t } from '../t'
  import Deliveries from './Deliveries.svelte'

  let { workspace, message, onclose }: { workspace: Workspace; message: Message; onclose: () => void } = $props()
  const nav = getNavigation()

  function openSettings() {
    onclose()
    nav.dialog = 'notifications'
  }
</script>

<Dialog title={t.whyNotified} {onclose}>
  <div role="status">
    {#await workspace.notifications.explain(message.channelId, message.id)}
      <Progress label={t.loading} />
    {:then { notified, trigger, reason, detail, deliveries }}
      <h3>{notified ? t.wasNotified : reason === 'pending' ? t.notNotifiedYet : t.wasNotNotified}</h3>
      <p>{t.notifyTriggers[trigger ?? ''] ?? ''} {t.notifyReasons[reason] ?? detail}</p>
      {#if deliveries?.length}<Deliveries {deliveries} />{/if}
    {:catch err}
      <Notice kind="bad">{(err as Problem).message}</Notice>
    {/await}
  </div>
  {#snippet actions()}<Button onclick={openSettings}>{t.notificationSettings}</Button>{/snippet}
</Dialog>

<style>
  div {
    display: grid;
    gap: var(--s2);
  }

  h3 {
    font-size: var(--body);
  }
</style>
