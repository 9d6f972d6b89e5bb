<script lang="ts">
  import Select from '../../ui/Select.svelte'
  import type { Role } from '../people/role'
  import { t } from '../t'
  import { a } from './strings'

  /** `highest` is the most privileged role that the user can grant. */
  let { role = $bindable(), highest }: { role: Role; highest: Role } = $props()

  const all: Role[] = ['owner', 'admin', 'member', 'guest']
  const roles = $derived(all.slice(all.indexOf(highest)))
</script>

<Select label={a.role} options={roles.map((r) => [r, t.roles[r]])} hint={a.roleHints[role]} bind:value={role} />
