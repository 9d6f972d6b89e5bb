<script lang="ts">
  import Emoji from '../emoji/Emoji.svelte'
  import type { UserStatus } from '../model/types'

  let { status }: { status: UserStatus } = $props()
</script>

<span role="img" aria-label={status.text || status.emoji} title={status.text}>
  {#if status.emoji}<Emoji name={status.emoji} fallback="💬" />{:else}💬{/if}
</span>
