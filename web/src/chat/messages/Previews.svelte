<script lang="ts" module>
  import type { Message, Workspace } from '../model/types'

  let loaded = $state.raw<typeof import('../previews')>()

  /** Loads the previews. If that fails, messages show only their links, and the next one with a link retries. */
  async function load() {
    loaded = await import('../previews').catch(() => loaded)
  }

  /** Returns a message's body without the links that cards replace, and the quoted message if it has one. */
  export function splitCards(message: Message, workspace: Workspace | undefined) {
    return workspace && loaded?.splitCards(message, workspace)
  }
</script>

<script lang="ts">
  import { getNavigation } from '../navigation.svelte'

  /** Loads the previews of a message's links on demand. */
  let { message, above = false }: { message: Message; above?: boolean } = $props()
  const nav = getNavigation()

  void load()
</script>

{#if loaded && nav.workspace}<loaded.Previews workspace={nav.workspace} {message} {above} />{/if}
