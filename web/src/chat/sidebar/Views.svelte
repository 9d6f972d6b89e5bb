<script lang="ts">
  import Icon from '../../ui/Icon.svelte'
  import type { Workspace } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import { views } from '../route'
  import { t } from '../t'
  import { viewInfo } from '../views'
  import Row from './Row.svelte'

  let { workspace }: { workspace: Workspace } = $props()
  const nav = getNavigation()
  const current = $derived(nav.route.view && (viewInfo[nav.route.view].parent ?? nav.route.view))

  // The Drafts view must open offline, so it loads as soon as there is a draft.
  const preload = $derived(workspace.status === 'online' && workspace.draftList.length > 0)
  $effect(() => {
    if (preload) viewInfo.drafts.load().catch(() => undefined)
  })
</script>

<nav aria-label={t.activity}>
  {#each views.filter((view) => !viewInfo[view].parent && (viewInfo[view].listed?.(workspace) ?? true)) as view (view)}
    {const info = $derived(viewInfo[view])}
    {const count = $derived(info.unread?.(workspace) ?? 0)}
    <div class={{ wide: info.unread }}>
      <Row
        label={count > 0 ? `${t.views[view]}, ${t.unreadCount(count)}` : t.views[view]}
        current={current === view}
        unread={count > 0}
        count={info.quiet ? 0 : count}
        onclick={() => nav.openView(view)}
      >
        <Icon icon={info.icon} size={16} /><span class="cut">{t.views[view]}</span>
      </Row>
    </div>
  {/each}
</nav>

<style>
  nav {
    display: grid;
    grid-template-columns: repeat(2, minmax(0, 1fr));
  }

  .wide {
    grid-column: 1 / -1;
  }
</style>
