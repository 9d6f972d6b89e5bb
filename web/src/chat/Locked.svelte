<script lang="ts">
  import Button from '../ui/Button.svelte'
  import Notice from '../ui/Notice.svelte'
  import { toast } from '../ui/toasts.svelte'
  import type { DataLoss } from './model/policy-types'
  import { getNavigation } from './navigation.svelte'
  import { t } from './t'
  import { formatDeadline } from './time'

  /** The banner that asks an admin to review and unlock the workspace after a forced failover or a restore. */
  let { loss, onunlock }: { loss: DataLoss; onunlock: () => Promise<void> } = $props()
  const nav = getNavigation()

  function unlock() {
    const run = () => onunlock().then(() => toast(t.lock.unlocked))
    nav.confirm({ title: t.lock.unlockTitle, text: t.lock.unlockText, action: t.lock.unlock, run })
  }
</script>

<Notice kind="warn">
  <strong>{t.lock[loss.cause]}</strong>
  {t.lock.missing(formatDeadline(loss.until), loss.from ? formatDeadline(loss.from) : '')}
  {#snippet actions()}
    {#if nav.route.admin !== 'members'}
      <Button small onclick={() => nav.openAdmin('members')}>{t.lock.review}</Button>
    {/if}
    <Button small onclick={unlock}>{t.lock.unlock}</Button>
  {/snippet}
</Notice>
