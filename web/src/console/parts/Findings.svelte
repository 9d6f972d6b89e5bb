<script lang="ts">
  import Button from '../../ui/Button.svelte'
  import Notice from '../../ui/Notice.svelte'
  import type { Finding } from '../model/findings'
  import { i18n } from '../strings/i18n.svelte'
  import InlineCode from './InlineCode.svelte'
  import ServerText from './ServerText.svelte'

  /** A list of problems or warnings. A long one is collapsed. */
  let { title, kind, findings }: { title: string; kind: 'bad' | 'warn'; findings: Finding[] } = $props()
  const { t, f } = $derived(i18n)
  const id = $props.id()
  const collapsedLength = 10
  let expanded = $state(false)
  const shown = $derived(expanded ? findings : findings.slice(0, collapsedLength))
</script>

{#if findings.length}
  <h3 {id}>{title}</h3>
  <ul aria-labelledby={id}>
    {#each shown as finding, i (i)}
      <li>
        <Notice {kind}>
          {#if finding.fromServer}<ServerText text={finding.text} />{:else}<InlineCode text={finding.text} />{/if}
        </Notice>
      </li>
    {/each}
  </ul>
  {#if shown.length < findings.length}
    <div><Button small onclick={() => (expanded = true)}>{t.showAll(f.count(findings.length))}</Button></div>
  {/if}
{/if}

<style>
  ul {
    display: grid;
    gap: var(--s2);
    margin: 0;
    padding: 0;
    list-style: none;
  }
</style>
