<script lang="ts">
  import { formatNumber } from '../../../ui/language.svelte'
  import { serverPhrase } from '../../server-text'
  import Section from '../Section.svelte'
  import Summary from '../Summary.svelte'
  import type { Report } from './api'
  import { i } from './strings'

  /** Lists what an import skips or adjusts. */
  let { product, notes }: { product: string; notes: Report['notes'] } = $props()
</script>

{#if notes.length > 0}
  <Section title={i.notes(product)}>
    <ul aria-label={i.notes(product)}>
      {#each notes as note, index (index)}
        <li>
          <Summary
            title="{formatNumber(note.count)} × {serverPhrase(note.what)}"
            details={[
              note.left_out ? i.skipped : i.adjusted,
              note.names?.join('; ') ?? note.example,
              note.line ? i.position(note.file, note.line) : !note.example && note.file,
            ]}
          />
        </li>
      {/each}
    </ul>
  </Section>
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
