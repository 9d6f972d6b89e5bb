<script lang="ts" module>
  import type Previews from '../previews/Previews.svelte'

  let Loaded = $state.raw<typeof Previews>()

  /** Loads the component. If that fails, messages show only their links, and the next one with a link retries. */
  async function load() {
    const loaded = await import('../previews/Previews.svelte').catch(() => undefined)
    if (loaded) Loaded = loaded.default
  }
</script>

<script lang="ts">
  import type { Message } from '../model/types'
  import { getNavigation } from '../navigation.svelte'

  /** Loads the previews of a message's links on demand. */
  let { message }: { message: Message } = $props()
  const nav = getNavigation()

  void load()
</script>

{#if Loaded && nav.workspace}<Loaded workspace={nav.workspace} {message} />{/if}
