<script lang="ts">
  import Checkbox from '../../../ui/Checkbox.svelte'
  import FormDialog from '../../../ui/FormDialog.svelte'
  import type { Workspace } from '../../model/types'
  import { formatDeadline } from '../../time'
  import Secrets, { type Revealed } from '../Secrets.svelte'
  import { a } from '../strings'
  import { createResetLink, type Member } from './api'

  interface Props {
    workspace: Workspace
    member: Member
    name: string
    /** Whether the server can send email. */
    mail: boolean
    onclose: () => void
  }

  let { workspace, member, name, mail, onclose }: Props = $props()

  let send = $state(true)
  let revealed = $state.raw<Revealed>()
  const address = $derived(mail ? member.email : undefined)

  async function create() {
    const link = await createResetLink(workspace, member.id, send && !!address)
    const value = `${location.origin}/#reset=${link.token}`
    revealed = {
      title: a.resetPassword,
      text: link.email ? a.resetLinkSent(link.email) : a.resetLinkCreated(name),
      secrets: [{ label: a.resetLink, value, hint: a.expires(formatDeadline(Date.parse(link.expires_ts))) }],
    }
  }
</script>

{#if revealed}
  <Secrets {revealed} {onclose} />
{:else}
  <FormDialog title={a.resetPassword} action={a.createLink} onsubmit={create} onclose={() => revealed || onclose()}>
    <p>{a.resetPasswordHint(name)}</p>
    {#if address}<Checkbox label={a.alsoSendTo(address)} bind:checked={send} />{/if}
  </FormDialog>
{/if}
