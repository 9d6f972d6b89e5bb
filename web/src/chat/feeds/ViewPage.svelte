<script lang="ts">
  import { ArrowLeft, BellOff, BookmarkX, CheckCheck } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import Icon from '../../ui/Icon.svelte'
  import { toastOnError } from '../../ui/toasts.svelte'
  import { markAllRead } from '../channels'
  import type { Workspace } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import type { View } from '../route'
  import Status from '../Status.svelte'
  import { t } from '../t'
  import { viewIcons } from '../views'
  import FeedList from './FeedList.svelte'
  import Result from './Result.svelte'

  let { workspace, view }: { workspace: Workspace; view: View } = $props()
  const nav = getNavigation()
  const icon = $derived(viewIcons[view])
</script>

<header>
  {#if nav.phone}<Button kind="plain" icon={ArrowLeft} label={t.toChannels} onclick={() => nav.back()} />{/if}
  <!-- The heading takes focus, so that Tab continues in the list. -->
  <h1 tabindex="-1" {@attach (heading) => heading.focus()}><Icon {icon} />{t.views[view]}</h1>
  {#if view !== 'saved'}<Button
      kind="plain"
      icon={CheckCheck}
      label={t.markAllRead}
      onclick={() => markAllRead(nav)}
    />{/if}
</header>
<Status {workspace} />
{#if view === 'threads'}
  <FeedList
    key={(entry) => entry.message.id}
    feed={workspace.threadList}
    {icon}
    empty={t.noThreads}
    hint={t.noThreadsHint}
  >
    {#snippet row(entry)}
      <Result {entry} thread={entry.latest} unread={entry.message.newReplies > 0}>
        {#if entry.message.following}
          <Button
            kind="plain"
            small
            icon={BellOff}
            label={t.unfollow}
            onclick={() => toastOnError(entry.message.follow(false))}
          />
        {/if}
      </Result>
    {/snippet}
  </FeedList>
{:else if view === 'mentions'}
  <FeedList
    key={(entry) => entry.message.id}
    feed={workspace.mentionList}
    {icon}
    empty={t.noMentions}
    hint={t.noMentionsHint}
  >
    {#snippet row(entry)}<Result {entry} unread={entry.unread} />{/snippet}
  </FeedList>
{:else}
  <FeedList key={(entry) => entry.message.id} feed={workspace.savedList} {icon} empty={t.noSaved} hint={t.noSavedHint}>
    {#snippet row(entry)}
      <Result {entry}>
        <Button
          kind="plain"
          small
          icon={BookmarkX}
          label={t.unsave}
          onclick={() => toastOnError(entry.message.save(false))}
        />
      </Result>
    {/snippet}
  </FeedList>
{/if}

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

  h1 {
    display: flex;
    flex: 1;
    align-items: center;
    gap: var(--s2);
    padding: var(--s1);
    outline: none;
    font-size: var(--large);
  }
</style>
