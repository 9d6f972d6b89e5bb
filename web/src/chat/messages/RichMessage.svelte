<script lang="ts">
  import { appsUi } from '../apps/lazy.svelte'
  import CallCard from '../calls/CallCard.svelte'
  import { callLink } from '../calls/link'
  import { parseRich } from '../model/rich'
  import { withTables } from '../model/tables'
  import type { Block, Ephemeral, Message, Rich } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import { provideImages } from '../previews/images.svelte'
  import RichNodes from './RichNodes.svelte'

  /** Renders a bot's blocks and attachments, or a `body` with tables. Load it with `import()`, as `Content` does. */
  let { rich, body, message }: { rich?: Rich; body: readonly Block[]; message?: Message | Ephemeral } = $props()
  const nav = getNavigation()
  provideImages(() => (message && 'state' in message ? message : undefined))

  const nodes = $derived(rich ? parseRich(rich) : withTables(body))
  const call = $derived(rich && callLink(rich))
  // A guest cannot list apps, so the server decides on each use whether a bot's control works.
  const interactive = $derived(
    nav.workspace?.me.guest ? message?.author?.bot : nav.workspace?.apps?.of(message?.author)?.interactive,
  )
  const ui = $derived(interactive ? appsUi(nav.workspace) : undefined)
</script>

<div class="rich">
  {#if call}<CallCard link={call} />
  {:else if ui && message?.author && nav.workspace}<ui.AppMessage
      workspace={nav.workspace}
      appId={message.author.id}
      {message}
      {nodes}
    />
  {:else}<RichNodes {nodes} />{/if}
</div>

<style>
  .rich {
    max-width: 44rem;
    padding-bottom: var(--s1);
  }
</style>
