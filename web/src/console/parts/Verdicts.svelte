<script lang="ts">
  import type { Verdict } from '../api/types'
  import { i18n } from '../strings/i18n.svelte'
  import Scroll from './Scroll.svelte'
  import ServerText from './ServerText.svelte'

  // A table of each cell's eligibility and placement score for a workspace.
  let { verdicts, currentCell = '' }: { verdicts: Verdict[]; currentCell?: string } = $props()
  const { t, f } = $derived(i18n)
  const resultText = (v: Verdict) =>
    v.chosen ? t.workspace.best : v.allowed ? t.workspace.allowed : t.workspace.refused
</script>

<Scroll label={t.workspace.why}>
  <table>
    <thead>
      <tr>
        <th scope="col">{t.cell.title}</th>
        <th scope="col">{t.workspace.verdict}</th>
        <th scope="col" class="number">{t.workspace.score}</th>
        <th scope="col">{t.workspace.reasons}</th>
      </tr>
    </thead>
    <tbody>
      {#each verdicts as v (v.cell)}
        <tr>
          <th scope="row">{v.cell}</th>
          <td>{resultText(v)}{v.cell === currentCell ? `, ${t.workspace.here}` : ''}</td>
          <td class="number">{v.allowed ? f.rate((v.score ?? 0) * 100) : t.none}</td>
          <td class="long">
            {#if v.reasons?.length}<ServerText text={v.reasons.join('; ')} />{:else}{t.none}{/if}
          </td>
        </tr>
      {/each}
    </tbody>
  </table>
</Scroll>
