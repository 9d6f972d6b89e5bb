<script lang="ts">
  /** Shows a usage figure, with a bar if it has a limit. */
  let { now, most, text, label }: { now: number; most: number; text: string; label: string } = $props()
</script>

<span>
  {text}
  {#if most > 0}
    <meter min="0" max={most} high={most * 0.8} optimum="0" value={Math.min(now, most)} aria-label={label}></meter>
  {/if}
</span>

<style>
  span {
    display: inline-grid;
    justify-items: end;
    gap: 2px;
  }

  meter {
    width: 5rem;
    height: 6px;
  }
</style>
