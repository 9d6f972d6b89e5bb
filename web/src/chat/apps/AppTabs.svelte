<script lang="ts">
  import { untrack } from 'svelte'
  import type { AppSummary } from '../model/app-types'
  import type { Workspace } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import Home from './Home.svelte'
  import { interactionsOf } from './interactions.svelte'
  import { s } from './strings'

  interface Props {
    workspace: Workspace
    app: AppSummary
    /** True while the Home tab is selected. The parent shows the messages otherwise. */
    home: boolean
  }

  /** The tabs of the direct conversation with an app that has a Home tab. */
  let { workspace, app, home = $bindable() }: Props = $props()
  const nav = getNavigation()

  // The list of apps leads to the Home tab, and links to a message lead to the messages.
  $effect(() => {
    void nav.visit
    untrack(() => {
      const interactions = interactionsOf(workspace)
      if (interactions.openingHome === app.id) home = true
      else if (nav.route.messageId) home = false
      interactions.openingHome = ''
    })
  })

  function onkeydown(event: KeyboardEvent & { currentTarget: HTMLElement }) {
    if (event.altKey || (event.key !== 'ArrowLeft' && event.key !== 'ArrowRight')) return
    event.preventDefault()
    event.currentTarget.parentElement?.querySelector<HTMLElement>('[role=tab]:not(:focus)')?.focus()
  }
</script>

<div role="tablist" aria-label={app.name}>
  {#each [true, false] as isHome (isHome)}
    <button
      class="bare"
      role="tab"
      aria-selected={home === isHome}
      tabindex={home === isHome ? 0 : -1}
      onclick={() => (home = isHome)}
      {onkeydown}
    >
      {isHome ? s.home : s.messages}
    </button>
  {/each}
</div>
{#if home}<Home {workspace} {app} />{/if}

<style>
  div {
    display: flex;
    flex: none;
    padding: 0 var(--s2);
    border-bottom: 1px solid var(--line);
  }

  button {
    min-height: var(--control);
    padding: 0 var(--s3);
    border-bottom: 2px solid transparent;
    color: var(--quiet);
    font-weight: 550;
    outline-offset: -2px;
  }

  button:hover,
  [aria-selected='true'] {
    color: var(--text);
  }

  [aria-selected='true'] {
    border-color: var(--accent);
  }
</style>
