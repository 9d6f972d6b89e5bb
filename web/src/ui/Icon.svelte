<script lang="ts">
  import type { IconNode } from 'lucide'
  import { strokes } from './strokes'

  /** A decorative icon, hidden from screen readers. Use it next to text or in a button that has a `label`. */
  let { icon, size = 18 }: { icon: IconNode; size?: number } = $props()
</script>

<svg
  width={size}
  height={size}
  viewBox="0 0 24 24"
  fill="none"
  stroke="currentColor"
  stroke-width="2"
  stroke-linecap="round"
  stroke-linejoin="round"
  aria-hidden="true"
>
  <path d={strokes(icon)} />
</svg>

<style>
  svg {
    flex: none;
    display: block;
  }
</style>
