<script lang="ts">
  import { Clock, MessageSquare } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import Icon from '../../ui/Icon.svelte'
  import Popover from '../../ui/Popover.svelte'
  import { toastOnError } from '../../ui/toasts.svelte'
  import Avatar from '../Avatar.svelte'
  import type { User } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import { t } from '../t'
  import { clockIn, formatDeadline } from '../time'
  import RoleTag from './RoleTag.svelte'
  import StatusEmoji from './StatusEmoji.svelte'

  let { user, anchor, onclose }: { user: User; anchor: Element; onclose: () => void } = $props()
  const nav = getNavigation()

  const localTime = $derived(clockIn(user.timeZone))
  const presence = $derived(user.inactive ? t.deactivated : t.presence[user.presence])
</script>

<Popover {anchor} {onclose}>
  <div class="card" role="dialog" aria-label={t.profileOf(user.label)}>
    <div class="identity">
      <Avatar {user} size={56} presence />
      <div>
        <h2><bdi>{user.label}</bdi></h2>
        <RoleTag {user} />
        {#if user.pronouns}<p class="quiet"><bdi>{user.pronouns}</bdi></p>{/if}
        {#if user.title}<p><bdi>{user.title}</bdi></p>{/if}
        {#if user.known}
          <p class="quiet"><bdi>@{user.name}</bdi>{presence && ` · ${presence}`}</p>
        {:else if user.label}
          <p class="quiet">{t.unknownUserHint}</p>
        {/if}
      </div>
    </div>
    {#if user.status}
      <p class="line">
        <StatusEmoji status={user.status} />
        <span>
          <bdi>{user.status.text}</bdi>
          {#if user.status.expires}<span class="quiet">{t.until(formatDeadline(user.status.expires))}</span>{/if}
        </span>
      </p>
    {/if}
    {#if localTime}<p class="line" title={user.timeZone}><Icon icon={Clock} />{t.localTime(localTime)}</p>{/if}
    {#if user.known && nav.workspace}
      {#await import('./Contact.svelte') then { default: Contact }}<Contact workspace={nav.workspace} {user} />{/await}
    {/if}
    {#if user.known}<div class="buttons">
        {#if !user.inactive}
          <Button kind="primary" icon={MessageSquare} onclick={() => toastOnError(nav.openDirect([user.id]))}>
            {t.message}
          </Button>
        {/if}
        {#if user.id === nav.workspace?.me.id}
          <Button onclick={() => (nav.dialog = 'profile')}>{t.editProfile}</Button>
        {:else}
          <Button onclick={() => nav.search(`from:${user.name}`)}>{t.messagesBy}</Button>
        {/if}
      </div>{/if}
  </div>
</Popover>

<style>
  .card {
    --under: var(--raised);
    display: grid;
    gap: var(--s3);
    width: min(21rem, calc(100vw - 16px));
    padding: var(--s4);
    overflow-wrap: anywhere;
  }

  .identity,
  .line {
    display: flex;
    align-items: center;
    gap: var(--s3);
  }

  .quiet {
    display: block;
    color: var(--quiet);
    font-size: var(--small);
  }

  .buttons {
    display: flex;
    flex-wrap: wrap;
    gap: var(--s2);
  }

  .buttons > :global(button) {
    flex: auto;
  }
</style>
