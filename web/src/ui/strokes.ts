import type { IconNode } from 'lucide'

const cache = new WeakMap<IconNode, string>()

/** Merges an icon's shapes into one SVG path, so that 1,000 channel icons need 1,000 elements instead of 5,000. */
export function strokes(icon: IconNode): string {
  const cached = cache.get(icon)
  if (cached !== undefined) return cached
  // Reset to the origin before each shape, because a path may start with a relative move.
  const all = icon.map(([shape, a]) => `M0 0${path(shape, a)}`).join('')
  cache.set(icon, all)
  return all
}

function path(shape: string, a: Readonly<Record<string, string | number | undefined>>): string {
  const [x, y, r] = [Number(a.x), Number(a.y), Number(a.r ?? a.rx ?? 0)]
  switch (shape) {
    case 'path':
      return String(a.d)
    case 'line':
      return `M${a.x1} ${a.y1}L${a.x2} ${a.y2}`
    case 'circle':
      return `M${Number(a.cx) - r} ${a.cy}a${r} ${r} 0 1 0 ${2 * r} 0a${r} ${r} 0 1 0 ${-2 * r} 0z`
    case 'rect': {
      const [w, h] = [Number(a.width) - 2 * r, Number(a.height) - 2 * r]
      const turn = (dx: number, dy: number) => `a${r} ${r} 0 0 1 ${dx} ${dy}`
      return `M${x + r} ${y}h${w}${turn(r, r)}v${h}${turn(-r, r)}h${-w}${turn(-r, -r)}v${-h}${turn(r, -r)}z`
    }
    case 'polyline':
      return `M${a.points}`
    default:
      throw new Error(`cannot draw icon: unsupported SVG shape ${shape}; add a case for it in strokes.ts`)
  }
}
