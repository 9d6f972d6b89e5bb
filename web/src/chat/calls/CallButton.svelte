<script lang="ts">
  import { Video } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import { toastOnError } from '../../ui/toasts.svelte'
  import { commandText } from '../messages/command-strings'
  import { getNavigation } from '../navigation.svelte'

  let { channelId }: { channelId: string } = $props()
  const nav = getNavigation()

  let busy = $state(false)

  function start() {
    const [workspace, id] = [nav.workspace, channelId]
    if (!workspace) return
    busy = true
    const started = import('./start').then(({ startCall }) => startCall(nav, workspace, id))
    toastOnError(started.finally(() => (busy = false)))
  }
</script>

<Button kind="plain" icon={Video} label={commandText.startCall} {busy} onclick={start} />
