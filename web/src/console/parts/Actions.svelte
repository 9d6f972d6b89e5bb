<script lang="ts">
  import { Ellipsis } from 'lucide'
  import Menu, { type MenuItem } from '../../ui/Menu.svelte'
  import type { Action } from '../actions/action'
  import { change } from '../model/change.svelte'
  import { fleet } from '../model/fleet.svelte'
  import { session } from '../model/session.svelte'
  import { i18n } from '../strings/i18n.svelte'
  import ActionButton from './ActionButton.svelte'

  interface Props {
    actions: Action[]
    /** The number of actions shown as buttons. The rest go in a menu. */
    shown?: number
    /** Whether the first action is the page's primary action. */
    main?: boolean
    /** The resource name used in the menu's accessible label. */
    of: string
    done?: () => void
  }

  /** The action buttons and overflow menu for a resource. */
  let { actions, shown = 1, main = false, of, done }: Props = $props()
  const items = $derived(
    actions.slice(shown).map((action): MenuItem => {
      const allowed = session.hasScope(action.scope)
      return {
        label: allowed ? action.title : `${action.title} (${i18n.t.needsShort(action.scope)})`,
        danger: action.danger ?? false,
        disabled: !allowed,
        onselect: () =>
          change.open(action, () => {
            void fleet.refresh()
            done?.()
          }),
      }
    }),
  )
</script>

<div class="actions">
  {#each actions.slice(0, shown) as action, i (action.title)}<ActionButton
      {action}
      main={main && i === 0}
      {done}
    />{/each}
  {#if items.length}<Menu icon={Ellipsis} label="{i18n.t.more}: {of}" small={!main} {items} align="end" />{/if}
</div>

<style>
  .actions {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: var(--s2);
  }
</style>
