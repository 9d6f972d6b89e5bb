<script lang="ts">
  import { Circle, CircleCheck, CircleDashed, CircleX, Info, TriangleAlert } from 'lucide'
  import type { Snippet } from 'svelte'
  import Icon from '../../ui/Icon.svelte'
  import type { PanelState } from '../model/rich-types'
  import { s } from './rich-strings'

  /** An alert, a card or a task. An icon shows the level of an alert and the status of a task. */
  let { state, framed, children }: { state?: PanelState; framed: boolean; children: Snippet } = $props()

  const icons = {
    info: Info,
    warning: TriangleAlert,
    error: CircleX,
    success: CircleCheck,
    pending: Circle,
    in_progress: CircleDashed,
    complete: CircleCheck,
  }
</script>

<div class={['panel', { framed }]}>
  {#if state}
    <span class={state} role="img" aria-label={s.states[state]} title={s.states[state]}>
      <Icon icon={icons[state]} size={16} />
    </span>
  {/if}
  <div class="content">{@render children()}</div>
</div>

<style>
  .panel {
    display: flex;
    gap: var(--s2);
  }

  .framed {
    max-width: 32rem;
    margin-block: 2px;
    padding: var(--s2) var(--s3);
    border: 1px solid var(--line);
    border-radius: var(--round);
  }

  .content {
    flex: 1;
    min-width: 0;
  }

  span {
    display: flex;
    align-items: center;
    height: 1lh;
    color: var(--quiet);
  }

  .warning {
    color: var(--warn);
  }

  .error {
    color: var(--bad);
  }

  .success,
  .complete {
    color: var(--accent);
  }
</style>
