<script lang="ts">
  import { Paperclip } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import { focusComposer } from '../focus'
  import type { Attachments } from '../model/file-types'
  import { t } from '../t'
  import Uploads from './Uploads.svelte'

  /** The uploads that a message waits for. */
  let { attachments }: { attachments: Attachments } = $props()
  let picker = $state<HTMLInputElement>()

  function picked({ currentTarget: input }: { currentTarget: HTMLInputElement }) {
    attachments.add([...(input.files ?? [])])
    input.value = ''
  }
</script>

<div>
  <Uploads uploads={attachments.items} onaction={focusComposer} />
  {#if attachments.items.some(({ state }) => state === 'interrupted')}
    <Button small icon={Paperclip} onclick={() => picker?.click()}>{t.attachFiles}</Button>
    <input bind:this={picker} type="file" multiple hidden onchange={picked} />
  {/if}
</div>

<style>
  div {
    max-width: 32rem;
    padding-block: var(--s1);
  }

  div > :global(ul) {
    padding-inline: 0;
  }
</style>
