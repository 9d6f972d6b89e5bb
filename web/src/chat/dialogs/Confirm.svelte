<script lang="ts">
  import FormDialog from '../../ui/FormDialog.svelte'
  import { getNavigation, type Confirmation } from '../navigation.svelte'
  import { plain } from '../plain'

  let { confirmation, onclose }: { confirmation: Confirmation; onclose: () => void } = $props()
  const nav = getNavigation()
  const { title, text, action, message } = $derived(confirmation)
</script>

<FormDialog {title} {action} danger onsubmit={() => confirmation.run()} {onclose}>
  <p>{text}</p>
  {#if message}
    <blockquote>
      <b><bdi>{message.author.label}</bdi></b>
      <p dir="auto">{plain(message, nav.workspace)}</p>
    </blockquote>
  {/if}
</FormDialog>

<style>
  blockquote {
    margin: 0;
    padding: var(--s2) var(--s3);
    border: 1px solid var(--line);
    border-radius: var(--round);
  }

  blockquote p {
    max-height: 5lh;
    overflow: hidden;
  }
</style>
