<script lang="ts">
  import { Copy, RotateCcw, Trash2 } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import { toast, toastOnError } from '../../ui/toasts.svelte'
  import { channelLabel } from '../channels'
  import { toInput } from '../messages/edit.svelte'
  import type { Message, Workspace } from '../model/types'
  import { getNavigation } from '../navigation.svelte'
  import { t } from '../t'
  import { s } from './failed-strings'

  /** A message that the server has refused. It shows the whole text, because its conversation may be gone. */
  let { workspace, message }: { workspace: Workspace; message: Message } = $props()
  const nav = getNavigation()

  const channel = $derived(workspace.channel(message.channelId))
  const place = $derived(channel?.direct ? t.directWith(channel.name) : channelLabel(channel))
  const text = $derived(toInput(message.text, workspace))

  async function copy() {
    await navigator.clipboard.writeText(text)
    toast(t.textCopied)
  }

  function discard() {
    const target = message
    nav.confirm({ title: t.discard, text: s.confirmDiscard, action: t.discard, run: async () => target.discard() })
  }
</script>

<li>
  <small class="cut"><bdi>{place && message.threadRoot ? t.threadIn(place) : place || s.unavailable}</bdi></small>
  <p dir="auto">{text}</p>
  {#each message.files as file (file.id)}<small class="cut"><bdi>{file.name}</bdi></small>{/each}
  <small class="problem">{t.notSent}: {!channel || channel.noAccess ? t.noAccess : message.problem}</small>
  <div>
    {#if channel?.canReply}<Button small icon={RotateCcw} onclick={() => message.retry()}>{t.tryAgain}</Button>{/if}
    {#if text}<Button small icon={Copy} onclick={() => toastOnError(copy())}>{t.copyText}</Button>{/if}
    <Button small kind="plain" icon={Trash2} onclick={discard}>{t.discard}</Button>
  </div>
</li>

<style>
  li {
    display: grid;
    gap: var(--s1);
    margin-bottom: var(--s2);
    padding: var(--s3);
    border: 1px solid var(--line);
    border-radius: var(--round-large);
    overflow-wrap: anywhere;
  }

  small {
    color: var(--quiet);
    font-size: var(--small);
  }

  .problem {
    color: var(--bad);
  }

  p {
    white-space: pre-wrap;
  }

  div {
    display: flex;
    flex-wrap: wrap;
    gap: var(--s2);
    padding-top: var(--s1);
  }
</style>
