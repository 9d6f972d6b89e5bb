<script lang="ts">
  import { Copy, Download } from 'lucide'
  import Button from '../../ui/Button.svelte'
  import { uiStrings } from '../../ui/i18n'
  import Form from './Form.svelte'
  import { s } from './strings'

  let { codes, ondone }: { codes: readonly string[]; ondone: () => Promise<unknown> } = $props()
  const text = $derived(codes.join('\n') + '\n')
  let list = $state<HTMLElement>()
  let outcome = $state('')

  async function copy() {
    try {
      await navigator.clipboard.writeText(text)
      outcome = uiStrings.copied
    } catch {
      // The clipboard is unavailable on plain HTTP, and the user can deny access.
      if (list) getSelection()?.selectAllChildren(list)
      outcome = uiStrings.copyManually
    }
  }

  function download() {
    const href = `data:text/plain,${encodeURIComponent(text)}`
    Object.assign(document.createElement('a'), { href, download: 'parley-recovery-codes.txt' }).click()
  }
</script>

<!-- The list gets the focus, so that an extra Enter does not dismiss codes that are shown only once. -->
<Form action={s.savedCodes} focus={false} onsubmit={ondone}>
  <p>{s.recoveryHelp}</p>
  <ul aria-label={s.recoveryCodes} tabindex="-1" dir="ltr" bind:this={list} {@attach (element) => element.focus()}>
    {#each codes as code (code)}<li>{code}</li>{/each}
  </ul>
  <div>
    <Button icon={Copy} onclick={copy}>{uiStrings.copy}</Button>
    <Button icon={Download} onclick={download}>{s.download}</Button>
    <span role="status">{outcome}</span>
  </div>
</Form>

<style>
  ul {
    display: grid;
    grid-template-columns: repeat(auto-fill, minmax(11rem, 1fr));
    gap: var(--s1) var(--s3);
    margin: 0;
    padding: var(--s3);
    border-radius: var(--round);
    outline: none;
    background: var(--side);
    font-family: var(--mono);
    font-size: var(--small);
    list-style: none;
  }

  div {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: var(--s2);
  }

  span {
    color: var(--quiet);
    font-size: var(--small);
  }
</style>
