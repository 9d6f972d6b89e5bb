<script lang="ts">
  import FormDialog from '../../../ui/FormDialog.svelte'
  import Notice from '../../../ui/Notice.svelte'
  import { toApiError } from '../../model/problem'
  import type { Workspace } from '../../model/types'
  import { a } from '../strings'
  import { inviteAll, type InvitedPage } from './api'
  import Invited from './Invited.svelte'

  /** Invites everyone who has never signed in. `mail` is whether the server can send email. */
  let { workspace, mail, onclose }: { workspace: Workspace; mail?: boolean; onclose: () => void } = $props()

  let pages = $state.raw<InvitedPage[]>()
  let problem = $state('')

  const created = $derived({
    invitations: pages?.flatMap((page) => page.invitations) ?? [],
    skipped: pages?.flatMap((page) => page.skipped ?? []),
  })
  const pending = $derived(pages?.reduce((sum, page) => sum + page.pending, 0) ?? 0)
  const withoutEmail = $derived(pages?.flatMap((page) => page.without_email ?? []).join(', '))

  async function submit() {
    const done = [await inviteAll(workspace)]
    try {
      for (let after = done[0]?.next; after; after = done.at(-1)?.next) done.push(await inviteAll(workspace, after))
    } catch (err) {
      problem = toApiError(err).message // the links of the earlier pages cannot be shown again
    }
    pages = done
  }
</script>

{#if pages}
  <Invited {created} {onclose}>
    {#if problem}<Notice kind="bad">{problem}</Notice>{/if}
    {#if pending > 0}<Notice>{a.alreadyInvited(pending)}</Notice>{/if}
    {#if withoutEmail}<Notice>{a.withoutEmail(withoutEmail)}</Notice>{/if}
  </Invited>
{:else}
  <FormDialog
    title={a.inviteAll}
    action={mail ? a.sendInvitations : a.createInvitations}
    onsubmit={submit}
    onclose={() => pages || onclose()}
  >
    <p>{a.inviteAllHint}</p>
    {#if mail === false}<p>{a.noMailServer}</p>{/if}
  </FormDialog>
{/if}
