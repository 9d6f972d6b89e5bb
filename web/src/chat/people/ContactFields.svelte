<script lang="ts">
  import { untrack } from 'svelte'
  import Field from '../../ui/Field.svelte'
  import type { Workspace } from '../model/types'
  import { t } from '../t'
  import { emailOf } from './email'
  import { p } from './strings'

  interface Props {
    workspace: Workspace
    pronouns: string
    phone: string
  }

  /** The fields of the profile editor for pronouns and contact details. */
  let { workspace, pronouns = $bindable(), phone = $bindable() }: Props = $props()

  const address = untrack(() => emailOf(workspace, workspace.me))
</script>

<Field label={p.pronouns} maxlength={40} bind:value={pronouns} />
<Field label={p.phone} type="tel" autocomplete="tel" maxlength={40} hint={p.visibleToAll} bind:value={phone} />
{#await address then found}
  {#if found?.email}<Field label={t.email} readonly value={found.email} hint={p.emailHint} />{/if}
{/await}
