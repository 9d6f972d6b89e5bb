<script lang="ts">
  import type { Snippet } from 'svelte'
  import FormDialog from '../../ui/FormDialog.svelte'
  import Confirm from '../dialogs/Confirm.svelte'
  import type { Confirmation } from '../navigation.svelte'
  import { addsCommand, checkMembers, confirmationFor, refusalOf, type Outgoing } from './checks'
  import { commandText } from './command-strings'

  interface Props {
    title: string
    action: string
    disabled?: boolean
    outgoing: Outgoing
    onsubmit: () => Promise<unknown>
    onclose: () => void
    children: Snippet
  }

  /** A form that posts a message, with the composer's checks. It keeps its input if the user cancels a confirmation. */
  let { title, action, disabled = false, outgoing, onsubmit, onclose, children }: Props = $props()

  let confirmation = $state.raw<Confirmation>()

  async function submit() {
    const refusal = addsCommand(outgoing) ? commandText.notHere : refusalOf(outgoing)
    if (refusal) throw new Error(refusal)
    const needed = confirmationFor(outgoing)
    if (needed) confirmation = { ...needed, run: () => send().then(onclose) }
    else await send()
  }

  async function send() {
    const sent = outgoing
    await onsubmit()
    checkMembers(sent)
  }
</script>

<FormDialog {title} {action} {disabled} onsubmit={submit} onclose={() => confirmation || onclose()} {children} />
{#if confirmation}<Confirm {confirmation} onclose={() => (confirmation = undefined)} />{/if}
