<script lang="ts">
  import FormDialog from '../../../ui/FormDialog.svelte'
  import Select from '../../../ui/Select.svelte'
  import type { Workspace } from '../../model/types'
  import UserPicker from '../../people/UserPicker.svelte'
  import type { Match } from './api'
  import { i } from './strings'

  interface Props {
    workspace: Workspace
    match: Match
    /** Receives a user ID or `new`. */
    ondecide: (match: Match, target: string) => void
    onclose: () => void
  }

  let { workspace, match, ondecide, onclose }: Props = $props()

  let choice = $state('')
  let picked = $state.raw<readonly string[]>([])

  const target = $derived(choice === 'other' ? picked[0] : choice)
  const options = $derived([
    ['', i.choose] as const,
    ...(match.candidates ?? []).map((user) => [user.id, `${user.display_name} (@${user.name})`] as const),
    ['other', i.otherMember] as const,
    ['new', i.newAccount] as const,
  ])
</script>

<FormDialog
  title={i.changeMatch(match.slack_name)}
  action={i.apply}
  disabled={!target}
  onsubmit={() => Promise.resolve(ondecide(match, target ?? ''))}
  {onclose}
>
  <Select label={i.account} hint={i.accountHint(match.slack_name)} {options} bind:value={choice} />
  {#if choice === 'other'}
    <UserPicker {workspace} label={i.member} bind:selected={() => picked, (ids) => (picked = ids.slice(-1))} />
  {/if}
</FormDialog>
