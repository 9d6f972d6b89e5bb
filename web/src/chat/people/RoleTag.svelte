<script lang="ts">
  import Tag from '../../ui/Tag.svelte'
  import type { User } from '../model/types'
  import { t } from '../t'
  import { roleOf } from './role'

  /** Shows a user's role, unless they are a regular member. */
  let { user }: { user: User } = $props()
  const role = $derived(roleOf(user))
</script>

{#if role !== 'member'}<Tag text={t.roles[role]} />{/if}
