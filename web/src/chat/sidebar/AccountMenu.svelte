<script lang="ts">
  import { Bell, BellOff, ChevronsUpDown, Moon, Smile, Sun, UserPen, X } from 'lucide'
  import Icon from '../../ui/Icon.svelte'
  import Menu from '../../ui/Menu.svelte'
  import { toastOnError } from '../../ui/toasts.svelte'
  import Avatar from '../Avatar.svelte'
  import type { Workspace } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import StatusEmoji from '../people/StatusEmoji.svelte'
  import { t } from '../t'

  let { workspace }: { workspace: Workspace } = $props()
  const nav = getNavigation()
  const { me, account } = $derived(workspace)

  const presence = $derived(t.presence[account.dnd.active ? 'dnd' : account.away ? 'away' : me.presence])
  const items = $derived([
    { label: me.status ? t.editStatus : t.setStatus, icon: Smile, onselect: () => (nav.dialog = 'status') },
    ...(me.status
      ? [{ label: t.clearStatus, icon: X, onselect: () => toastOnError(account.setStatus(undefined)) }]
      : []),
    {
      label: account.away ? t.setActive : t.setAway,
      icon: account.away ? Sun : Moon,
      onselect: () => toastOnError(account.setAway(!account.away)),
    },
    'line' as const,
    { label: t.presence.dnd, icon: BellOff, onselect: () => (nav.dialog = 'dnd') },
    ...(account.dnd.active && account.dnd.snoozeUntil
      ? [{ label: t.resumeNotifications, icon: Bell, onselect: () => toastOnError(account.snooze(0)) }]
      : []),
    'line' as const,
    { label: t.editProfile, icon: UserPen, onselect: () => (nav.dialog = 'profile') },
  ])
</script>

<footer>
  <Menu {items}>
    <span class="unseen">{t.account}</span>
    <Avatar user={me} size={32} presence />
    <span class="text">
      <bdi class="cut">{me.label}</bdi>
      <small class="cut">
        {#if me.status}<StatusEmoji status={me.status} /> <bdi>{me.status.text}</bdi>{:else}{presence}{/if}
      </small>
    </span>
    <Icon icon={account.dnd.active ? BellOff : ChevronsUpDown} size={16} />
  </Menu>
</footer>

<style>
  footer {
    display: grid;
    grid-template-columns: minmax(0, 1fr);
    padding: var(--s1) var(--s2);
    border-top: 1px solid var(--line);
  }

  footer > :global(button.plain) {
    gap: var(--s3);
    padding: var(--s1) var(--s2);
  }

  .text {
    display: grid;
    flex: 1;
    color: var(--text);
    line-height: 1.35;
    text-align: start;
  }

  small {
    color: var(--quiet);
    font-size: var(--tiny);
    font-weight: 400;
  }
</style>
