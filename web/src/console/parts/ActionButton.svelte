<script lang="ts">
  import Button from '../../ui/Button.svelte'
  import type { Action } from '../actions/action'
  import { change } from '../model/change.svelte'
  import { fleet } from '../model/fleet.svelte'
  import { session } from '../model/session.svelte'
  import { i18n } from '../strings/i18n.svelte'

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
  const allowed = $derived(session.hasScope(action.scope))
  const why = $derived(allowed ? undefined : i18n.t.needs(action.scope))

  function open() {
    if (!allowed) return
    change.open(action, () => {
      void fleet.refresh()
      done?.()
    })
  }
</script>

<Button
  kind={action.danger ? 'danger' : main ? 'primary' : 'normal'}
  small={!main}
  class={allowed ? '' : 'denied'}
  aria-disabled={!allowed || undefined}
  title={why}
  onclick={open}
>
  {action.title}
</Button>
