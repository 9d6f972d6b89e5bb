<script lang="ts">
  import type { Workspace } from '../model/types'
  import Editor from './Editor.svelte'

  interface Props {
    workspace: Workspace
    channelId: string
    label: string
    value: string
    limit?: number
  }

  /** The composer's editor as a field of a MessageDialog. */
  let { value = $bindable(), ...rest }: Props = $props()
  let box = $state<HTMLElement>()

  /** Uses the button, so that Enter does nothing while the button is disabled. */
  const submit = () => box?.closest('dialog')?.querySelector<HTMLElement>('[type=submit]')?.click()
</script>

<div bind:this={box}><Editor {...rest} bind:value onsubmit={submit} /></div>
