<script lang="ts">
  import { untrack } from 'svelte'
  import Button from '../../ui/Button.svelte'
  import Dialog from '../../ui/Dialog.svelte'
  import Body from '../messages/Body.svelte'
  import type { Workspace } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import { t } from '../t'
  import { withEmoji } from './emoji'
  import { interactionsOf } from './interactions.svelte'
  import Modal from './Modal.svelte'
  import { s } from './strings'

  /** Shows the modal on top of the user's stack, and the confirmation of a control. */
  let { workspace }: { workspace: Workspace } = $props()
  const nav = getNavigation()

  const interactions = $derived(interactionsOf(workspace))
  const top = $derived(interactions.modals.at(-1))
  const answer = (confirmed: boolean) => interactions.confirming?.answer(confirmed)

  $effect(() => {
    void workspace.apps?.modalChanges
    untrack(() => void interactions.loadModals())
  })
</script>

{#if top}{#key top.id}<Modal {workspace} view={top} />{/key}{/if}

{#if interactions.confirming}
  {const { title, body, confirm, deny, danger } = $derived(interactions.confirming.confirmation)}
  <Dialog title={withEmoji(nav.app, title) || s.areYouSure} onclose={() => answer(false)}>
    <Body {body} enlarge={false} />
    {#snippet actions()}
      <Button onclick={() => answer(false)}>{withEmoji(nav.app, deny) || t.cancel}</Button>
      <Button kind={danger ? 'danger' : 'primary'} autofocus onclick={() => answer(true)}>
        {withEmoji(nav.app, confirm) || s.confirm}
      </Button>
    {/snippet}
  </Dialog>
{/if}
