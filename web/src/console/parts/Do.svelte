<script lang="ts">
  import Button from '../../ui/Button.svelte'
  import type { Action } from '../actions/action'
  import { change } from '../model/change.svelte'
  import { fleet } from '../model/fleet.svelte'
  import { session } from '../model/session.svelte'
  import { words } from '../strings/words.svelte'

  interface Props {
    action: Action
    /** Whether this is the page's primary action. */
    main?: boolean
    done?: () => void
  }

  /**
   * The button for an action. If the operator lacks the required scope, it is disabled and its tooltip names the scope.
   */
  let { action, main = false, done }: Props = $props()
  const may = $derived(session.may(action.scope))
  const why = $derived(may ? undefined : words.t.needs(action.scope))

  function open() {
    if (!may) return
    change.open(action, () => {
      void fleet.refresh()
      done?.()
    })
  }
</script>

<Button
  kind={action.danger ? 'danger' : main ? 'primary' : 'normal'}
  small={!main}
  class={may ? '' : 'denied'}
  aria-disabled={!may || undefined}
  title={why}
  onclick={open}
>
  {action.title}
</Button>
