<script lang="ts">
  import { onMount } from 'svelte'
  import { toast } from '../ui/toasts.svelte'
  import { t } from './t'

  /** Takes the place of a dialog or pane whose code has failed to load. It reports that, and closes it. */
  let { onclose }: { onclose?: () => void } = $props()

  onMount(() => {
    toast(t.partNotLoaded, { bad: true, action: { label: t.reload, run: () => location.reload() } })
    onclose?.()
  })
</script>
