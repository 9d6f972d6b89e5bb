<script lang="ts">
  import { CheckCheck } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import Empty from '../../ui/Empty.svelte'
  import Icon from '../../ui/Icon.svelte'
  import Progress from '../../ui/Progress.svelte'
  import BackButton from '../BackButton.svelte'
  import { markAllRead } from '../channels'
  import type { Workspace } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import type { View } from '../route'
  import Search from '../search/Search.svelte'
  import Status from '../Status.svelte'
  import { t } from '../t'
  import { viewInfo } from '../views'

  let { workspace, view }: { workspace: Workspace; view: View } = $props()
  const nav = getNavigation()
  const info = $derived(viewInfo[view])
</script>

<header>
  {#if nav.phone}<BackButton label={nav.from === 'other' ? t.back : t.toChannels} onclick={() => nav.previous()} />{/if}
  <!-- The heading takes focus, so that Tab continues in the list. -->
  <h1 tabindex="-1" {@attach (heading) => heading.focus()}><Icon icon={info.icon} />{t.views[view]}</h1>
  {#if info.unread && view !== 'updates'}<Button
      kind="plain"
      icon={CheckCheck}
      label={t.markAllRead}
      onclick={() => markAllRead(nav)}
    />{/if}
</header>
<Status {workspace} />
{#if info.load}{#await info.load()}
    <Progress label={t.loading} />
  {:then { default: Content }}
    <Content {workspace} />
  {:catch}
    <Empty title={t.partNotLoaded}><Button onclick={() => location.reload()}>{t.reload}</Button></Empty>
  {/await}{:else}<Search {workspace} />{/if}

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
