<script lang="ts">
  /** Shows a usage figure, with a bar if it has a limit. */
  let { now, limit, text, label }: { now: number; limit: number; text: string; label: string } = $props()
</script>

<span>
  {text}
  {#if limit > 0}
    <meter min="0" max={limit} high={limit * 0.8} optimum="0" value={Math.min(now, limit)} aria-label={label}></meter>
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
