<script lang="ts">
  import { BellOff, Users } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import Icon from '../../ui/Icon.svelte'
  import { formatNumber } from '../../ui/language.svelte'
  import Tag from '../../ui/Tag.svelte'
  import BackButton from '../BackButton.svelte'
  import ChannelIcon from '../ChannelIcon.svelte'
  import type { Channel } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import StatusEmoji from '../people/StatusEmoji.svelte'
  import { permissionText } from '../permission-strings'
  import { t } from '../t'
  import HeaderActions from './HeaderActions.svelte'
  import Topic from './Topic.svelte'

  let { channel, onjump }: { channel: Channel | undefined; onjump: (date: string) => void } = $props()
  const nav = getNavigation()

  const partner = $derived(channel?.users.length === 1 ? channel.users[0] : undefined)
</script>

<header>
  {#if nav.phone}<BackButton
      except={channel}
      label={nav.from === 'other' ? t.back : t.toChannels}
      onclick={() => nav.previous()}
    />{/if}
  <div class="about">
    <button
      class="bare"
      onclick={() => nav.togglePane('about')}
      title={channel?.direct ? t.aboutConversation : t.aboutChannel}
    >
      <h1>
        <ChannelIcon {channel} />
        <bdi class="cut">{channel?.name || t.channel}</bdi>
        {#if channel?.deactivated}<Tag text={t.deactivated} />{/if}
        {#if channel?.muted}<Icon icon={BellOff} size={15} />{/if}
      </h1>
    </button>
    {#if partner?.status}
      <span class="topic cut"><StatusEmoji status={partner.status} /> <bdi>{partner.status.text}</bdi></span>
    {:else if partner?.title}<span class="topic cut" dir="auto">{partner.title}</span>
    {:else if channel?.topic}<span class="topic cut" dir="auto">
        <span><Topic text={channel.topic} /></span>
        {#if channel.topicAuthor}· <bdi>{permissionText.topicBy(channel.topicAuthor.label)}</bdi>{/if}
      </span>
    {/if}
  </div>
  {#if channel && !nav.phone}
    <Button
      kind="plain"
      icon={Users}
      title={t.members}
      aria-label={t.memberCount(channel.memberCount)}
      aria-pressed={nav.pane?.kind === 'about'}
      onclick={() => nav.togglePane('about')}
    >
      {formatNumber(channel.memberCount)}
    </Button>
  {/if}
  <HeaderActions {channel} {onjump} />
</header>

<style>
  header {
    display: flex;
    flex: none;
    align-items: center;
    gap: var(--s1);
    min-height: 3.25rem;
    padding: 0 var(--s2) 0 var(--s3);
    border-bottom: 1px solid var(--line);
  }

  .about {
    display: flex;
    flex: 1;
    align-items: center;
    gap: var(--s2);
    min-width: 0;
  }

  .about > button {
    min-width: 0;
    padding: var(--s1);
    border-radius: var(--round);
  }

  .about > button:hover {
    background: var(--hover);
  }

  h1 {
    display: flex;
    align-items: center;
    gap: var(--s2);
    min-width: 0;
    font-size: var(--large);
  }

  .topic {
    flex: 1 1 0;
    color: var(--quiet);
    font-size: var(--small);
  }

  @media (max-width: 47.99rem) {
    header {
      gap: 0;
    }

    .about {
      flex-direction: column;
      align-items: stretch;
      gap: 0;
    }

    .topic {
      flex: none;
      margin-top: calc(-1 * var(--s1));
      padding: 0 var(--s1);
    }
  }
</style>
