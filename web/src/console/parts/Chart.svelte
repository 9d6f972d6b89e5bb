<script lang="ts" module>
  export interface Line {
    label: string
    values: (number | null)[]
    /** The configured capacity, or 0 if there is none. */
    limit?: number
  }
</script>

<script lang="ts">
  import uPlot from 'uplot'
  import 'uplot/dist/uPlot.min.css'
  import { i18n } from '../strings/i18n.svelte'

  // A chart of one metric over the last hour. Without `full`, it is a sparkline for use in a table.
  let { at, line, full = false }: { at: number[]; line: Line; full?: boolean } = $props()
  let box = $state<HTMLDivElement>()
  let width = $state(0)
  let scheme = $state(0)

  const top = $derived(Math.max(1, line.limit ?? 0, ...line.values.map((v) => v ?? 0)))
  const summary = $derived.by(() => {
    const { f, t } = i18n
    const last = line.values.at(-1)
    return `${line.label}. ${t.cell.now}: ${f.rate(last ?? 0)}. ${t.cell.lastHour}: ${f.rate(Math.min(...line.values.map((v) => v ?? 0)))} – ${f.rate(Math.max(...line.values.map((v) => v ?? 0)))}`
  })

  /** Resolves a theme variable to a color value that a canvas accepts. */
  function colour(name: string) {
    if (!box) return 'gray'
    box.style.color = `var(${name})`
    const resolved = getComputedStyle(box).color
    box.style.color = ''
    return resolved
  }

  // A canvas does not track CSS variables, so redraw when the theme changes.
  $effect(() => {
    const redraw = () => scheme++
    const dark = matchMedia('(prefers-color-scheme: dark)')
    dark.addEventListener('change', redraw)
    const root = new MutationObserver(redraw)
    root.observe(document.documentElement, { attributes: true })
    return () => {
      dark.removeEventListener('change', redraw)
      root.disconnect()
    }
  })

  $effect(() => {
    if (!box || width < 10) return
    void scheme
    const style = getComputedStyle(box)
    const [ink, grid, accent] = ['--quiet', '--line', '--accent'].map((name) => colour(name))
    const axis = {
      stroke: ink,
      grid: { stroke: grid, width: 1 },
      ticks: { stroke: grid, width: 1 },
      font: `12px ${style.fontFamily}`,
    }
    const { f } = i18n
    const series: uPlot.Series[] = [
      {},
      {
        label: line.label,
        stroke: accent,
        width: 2,
        fill: `color-mix(in srgb, ${accent} 12%, transparent)`,
        points: { show: at.length < 2 },
      },
    ]
    const data: uPlot.AlignedData = [at, line.values]
    if (line.limit && full) {
      series.push({ label: i18n.t.cell.capacity, stroke: ink, width: 1, dash: [4, 4], points: { show: false } })
      data.push(at.map(() => line.limit ?? 0))
    }
    const plot = new uPlot(
      {
        width,
        height: full ? 180 : 32,
        padding: full ? [8, 36, 0, 0] : [2, 0, 2, 0],
        legend: { show: false },
        cursor: { show: false },
        scales: { x: { time: true }, y: { range: [0, top * 1.08] } },
        axes: full
          ? [
              { ...axis, size: 28, space: 80, values: (_, times) => times.map((s) => f.clock(s * 1000)) },
              { ...axis, size: 56, values: (_, all) => all.map((n) => f.rate(n)) },
            ]
          : [{ show: false }, { show: false }],
        series,
      },
      data,
      box,
    )
    return () => plot.destroy()
  })
</script>

<div class={['chart', { full }]} bind:this={box} bind:clientWidth={width} role="img" aria-label={summary}></div>

<style>
  /* Reserve the height before drawing to avoid a layout shift. */
  .chart {
    min-width: 0;
    height: 32px;
    overflow: hidden;
  }

  .full {
    height: 180px;
  }
</style>
