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
  const listed = $derived(
    views.filter((view) => !viewInfo[view].parent && (viewInfo[view].listed?.(workspace) ?? true)),
  )
  let focused = $derived(current)
  const tabStop = $derived(listed.find((view) => view === focused) ?? listed[0])

  // The Drafts view must open offline, so it loads as soon as there is a draft.
  const preload = $derived(workspace.status === 'online' && workspace.draftList.length > 0)
  $effect(() => {
    if (preload) viewInfo.drafts.load?.().catch(() => undefined)
  })
</script>

<nav aria-label={t.activity}>
  {#each listed as view (view)}
    {const info = $derived(viewInfo[view])}
    {const count = $derived(info.unread?.(workspace) ?? 0)}
    <Row
      label={count > 0 ? `${t.views[view]}, ${t.unreadCount(count)}` : t.views[view]}
      current={current === view}
      unread={count > 0}
      count={info.quiet ? 0 : count}
      tabStop={view === tabStop}
      onfocusin={() => (focused = view)}
      onclick={() => nav.openView(view)}
    >
      <Icon icon={info.icon} size={16} /><span class="cut">{t.views[view]}</span>
    </Row>
  {/each}
</nav>
