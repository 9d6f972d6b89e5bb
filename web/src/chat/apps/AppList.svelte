<script lang="ts">
  import { LayoutGrid, Zap } from 'lucide'
  import { onMount } from 'svelte'
  import Button from '../../ui/Button.svelte'
  import Empty from '../../ui/Empty.svelte'
  import { toastOnError } from '../../ui/toasts.svelte'
  import Avatar from '../Avatar.svelte'
  import type { AppSummary } from '../model/app-types'
  import type { Workspace } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import { t } from '../t'
  import { interactionsOf } from './interactions.svelte'
  import { runShortcut } from './shortcuts'
  import { s } from './strings'

  /** Lists the workspace's apps with their global shortcuts. */
  let { workspace }: { workspace: Workspace } = $props()
  const nav = getNavigation()

  const apps = $derived((workspace.apps?.list ?? []).toSorted((a, b) => a.name.localeCompare(b.name)))

  onMount(() => workspace.apps?.load())

  function open(app: AppSummary) {
    interactionsOf(workspace).openingHome = app.id
    toastOnError(nav.openDirect([app.id]))
  }
</script>

{#if apps.length > 0}
  <ul aria-label={t.views.apps}>
    {#each apps as app (app.id)}
      <li>
        <Avatar user={workspace.user(app.id)} />
        <div class="about">
          <button class="bare" onclick={() => open(app)}><bdi>{app.name}</bdi></button>
          {#if app.description}<p dir="auto">{app.description}</p>{/if}
          <div class="shortcuts">
            {#each (app.shortcuts ?? []).filter(({ type }) => type === 'global') as shortcut, i (i)}
              <Button
                small
                icon={Zap}
                title={shortcut.description}
                onclick={() => runShortcut(workspace, app, shortcut)}
              >
                <bdi>{shortcut.name}</bdi>
              </Button>
            {/each}
          </div>
        </div>
      </li>
    {/each}
  </ul>
{:else}
  <Empty icon={LayoutGrid} title={s.noApps} />
{/if}

<style>
  ul {
    display: grid;
    grid-template-columns: minmax(0, 48rem);
    grid-auto-rows: max-content;
    flex: 1;
    justify-content: center;
    min-height: 0;
    margin: 0;
    padding: var(--s2) var(--s4);
    overflow-y: auto;
  }

  li {
    display: flex;
    align-items: start;
    gap: var(--s3);
    padding-block: var(--s3);
    border-bottom: 1px solid var(--line);
  }

  .about {
    min-width: 0;
    overflow-wrap: anywhere;
  }

  .bare {
    font-weight: 550;
  }

  .bare:hover {
    text-decoration: underline;
  }

  p {
    color: var(--quiet);
    font-size: var(--small);
  }

  .shortcuts:has(:global(button)) {
    display: flex;
    flex-wrap: wrap;
    gap: var(--s2);
    padding-top: var(--s2);
  }

  .shortcuts > :global(button) {
    max-width: 100%;
  }
</style>
