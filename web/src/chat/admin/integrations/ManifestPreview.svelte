<script lang="ts">
  import Loaded from '../Loaded.svelte'
  import { loadOnChange, Resource } from '../resource.svelte'
  import type { App } from './api'
  import AppSettings from './AppSettings.svelte'
  import Unsupported from './Unsupported.svelte'

  interface Props {
    /** Makes a dry run. It is called again when `input` has changed. */
    check: () => Promise<App>
    input: unknown
    /** The result for the current input. It is undefined while that is unchecked or invalid. */
    checked: App | undefined
  }

  let { check, input, checked = $bindable() }: Props = $props()

  const preview = new Resource(async () => {
    const sent = input
    const app = await check()
    if (sent === input) checked = app
    return app
  })
  loadOnChange(() => {
    checked = undefined
    return input
  }, preview.load)
</script>

<Loaded resource={preview}>
  {#snippet children(app)}
    <Unsupported parts={app.unsupported} />
    <AppSettings {app} />
  {/snippet}
</Loaded>
