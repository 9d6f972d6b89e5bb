<script lang="ts">
  import { Eye, X } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import Icon from '../../ui/Icon.svelte'
  import Avatar from '../Avatar.svelte'
  import Emoji from '../emoji/Emoji.svelte'
  import { isEmoji } from '../emoji/lookup'
  import Logo from '../Logo.svelte'
  import type { Ephemeral } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import { t } from '../t'
  import { clock, formatFull } from '../time'
  import { commandText } from './command-strings'
  import Content from './Content.svelte'

  /** A message that only this user sees. */
  let { message, ondismiss }: { message: Ephemeral; ondismiss: () => void } = $props()
  const nav = getNavigation()

  const name = $derived(message.rich?.username || (message.author?.label ?? 'Parley'))
  const icon = $derived(message.rich?.icon_emoji ?? '')
</script>

<div class="ephemeral" role="note" aria-label={t.saidBy(name, formatFull(message.time))}>
  <p class="private"><Icon icon={Eye} size={14} />{commandText.onlyYou}</p>
  <div class="face" aria-hidden="true">
    {#if icon && isEmoji(nav.app, nav.workspace, icon)}<Emoji name={icon} />{:else if message.author}<Avatar
        user={message.author}
      />{:else}<Logo size={36} />{/if}
  </div>
  <div>
    <div class="header">
      <bdi class="name cut">{name}</bdi>
      {#if message.author}<span class="app">{t.appBadge}</span>{/if}
      <time datetime={new Date(message.time).toISOString()}>{clock(message.time)}</time>
    </div>
    <Content body={message.body} rich={message.rich} {message} />
  </div>
  <div class="dismiss"><Button kind="plain" small icon={X} label={t.dismiss} onclick={ondismiss} /></div>
</div>

<style>
  .ephemeral {
    position: relative;
    display: grid;
    grid-template-columns: 36px minmax(0, 1fr);
    gap: 2px var(--s3);
    margin-top: var(--s1);
    padding: var(--s2) var(--s4);
    border-inline-start: 3px solid transparent;
    background: var(--hover);
  }

  .private {
    display: flex;
    grid-column: 2;
    align-items: center;
    gap: var(--s1);
  }

  .face {
    display: grid;
    align-self: start;
    margin-top: 3px;
    font-size: 1.75rem;
    line-height: 36px;
    text-align: center;
  }

  .header {
    display: flex;
    align-items: baseline;
    gap: var(--s2);
  }

  .name {
    font-weight: var(--strong);
  }

  .private,
  .app,
  time {
    flex: none;
    color: var(--quiet);
    font-size: var(--tiny);
  }

  .app {
    padding: 0 var(--s1);
    border: 1px solid var(--line);
    border-radius: 4px;
    line-height: 1.3;
  }

  .dismiss {
    position: absolute;
    inset-block-start: var(--s1);
    inset-inline-end: var(--s3);
  }

  @media (max-width: 47.99rem) {
    .ephemeral {
      padding-inline: var(--s2) var(--s3);
      column-gap: var(--s2);
    }
  }
</style>
