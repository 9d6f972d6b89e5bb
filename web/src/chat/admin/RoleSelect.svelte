<script lang="ts">
  import Select from '../../ui/Select.svelte'
  import type { Role } from '../people/role'
  import { t } from '../t'
  import { a } from './strings'

  /** `privileged` adds the roles that only an owner can grant. */
  let { role = $bindable(), privileged }: { role: Role; privileged: boolean } = $props()

  const roles = $derived<Role[]>(privileged ? ['owner', 'admin', 'member', 'guest'] : ['member', 'guest'])
</script>

<Select label={a.role} options={roles.map((r) => [r, t.roles[r]])} hint={a.roleHints[role]} bind:value={role} />
