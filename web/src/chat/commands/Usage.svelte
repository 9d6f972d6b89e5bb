<script lang="ts">
  import type { Workspace } from '../model/types'
  import { describe, findCommand } from './describe'

  /** Shows the syntax of the command that the user is typing. */
  let { workspace, name }: { workspace: Workspace; name: string } = $props()

  // The prop is read again on each keystroke, but this value changes only with the name.
  const typed = $derived(name)
</script>

{#await findCommand(workspace, typed) then command}
  {#if command}
    {const { syntax, about } = $derived(describe(command))}
    <bdi>{syntax}</bdi>{#if about}&ensp;·&ensp;<bdi>{about}</bdi>{/if}
  {/if}
{/await}
