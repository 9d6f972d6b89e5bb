<script lang="ts">
  import { House } from 'lucide'
  import { onMount, untrack } from 'svelte'
  import Button from '../../ui/Button.svelte'
  import Empty from '../../ui/Empty.svelte'
  import Notice from '../../ui/Notice.svelte'
  import Progress from '../../ui/Progress.svelte'
  import type { AppSummary } from '../model/app-types'
  import { toApiError } from '../model/problem'
  import type { Workspace } from '../model/types'
  import { t } from '../t'
  import Blocks from './Blocks.svelte'
  import { interactionsOf } from './interactions.svelte'
  import { s } from './strings'
  import { parseView } from './view'
  import type { View } from './wire'

  /** An app's Home tab. It shows what the app last published while the app prepares a newer version. */
  let { workspace, app }: { workspace: Workspace; app: AppSummary } = $props()

  const interactions = $derived(interactionsOf(workspace))

  let view = $state.raw<View>()
  let loaded = $state(false)
  let loadProblem = $state('')
  let openProblem = $state('')
  let latestRequest = 0

  async function load() {
    const request = ++latestRequest
    try {
      const published = await interactions.home(app.id)
      if (request !== latestRequest) return
      view = published
      loaded = true
      loadProblem = ''
    } catch (err) {
      if (request === latestRequest) loadProblem = toApiError(err).message
    }
  }

  function reportOpened() {
    openProblem = ''
    interactions.send(app.id, { type: 'app_home_opened' }).catch((err) => (openProblem = toApiError(err).message))
  }

  function retry() {
    reportOpened()
    void load()
  }

  onMount(reportOpened)
  $effect(() => {
    void workspace.apps?.homeChanges
    untrack(() => void load())
  })
</script>

<!-- Focusable so that keyboard users can scroll a tab without controls. -->
<div class="home" role="tabpanel" tabindex="0" aria-label={s.home}>
  {#if loadProblem || openProblem}
    <Notice kind="bad">
      {loadProblem || openProblem}
      {#snippet actions()}<Button small onclick={retry}>{t.tryAgain}</Button>{/snippet}
    </Notice>
  {/if}
  {#if view}
    <Blocks {workspace} form={interactions.form(app.id, { view_id: view.id })} blocks={parseView(view).blocks} />
  {:else if loaded}
    <Empty icon={House} title={s.emptyHome(app.name)}>{app.description}</Empty>
  {:else if !loadProblem}
    <Progress label={t.loading} />
  {/if}
</div>

<style>
  .home {
    display: grid;
    grid-template-columns: minmax(0, 44rem);
    grid-auto-rows: max-content;
    flex: 1;
    justify-content: center;
    gap: var(--s4);
    min-height: 0;
    padding: var(--s4);
    outline-offset: -2px;
    overflow-y: auto;
  }
</style>
