<script lang="ts">
  import Button from '../../ui/Button.svelte'
  import { getNavigation } from '../navigation.svelte'
  import { t } from '../t'
  import { viewInfo } from '../views'

  /** Switches between the Mentions and Reactions views, which share a row of the sidebar. */
  const nav = getNavigation()
  const tabs = ['mentions', 'reactions'] as const
</script>

<div>
  {#each tabs as view (view)}
    <Button
      kind="plain"
      small
      icon={viewInfo[view].icon}
      aria-pressed={nav.route.view === view}
      onclick={() => nav.openView(view)}
    >
      {t.views[view]}
    </Button>
  {/each}
</div>

<style>
  div {
    display: flex;
    gap: var(--s1);
    padding: var(--s3) max(var(--s4), 50% - 28rem) 0;
  }
</style>
