import * as lucide from 'lucide'
import { expect, it } from 'vitest'
import { strokes } from './strokes'

const sources = import.meta.glob<string>('/src/**/*.{svelte,ts}', { query: '?raw', import: 'default', eager: true })

it('draws every icon that the app uses', () => {
  const names = Object.values(sources).flatMap(
    (s) => /import \{([^}]*)\} from 'lucide'/.exec(s)?.[1]?.match(/\w+/g) ?? [],
  )
  const icons = [...new Set(names)].map((name) => Reflect.get(lucide, name) as lucide.IconNode | undefined)
  const drawn = icons.filter((icon) => icon !== undefined).map(strokes)
  expect(drawn.length).toBeGreaterThan(30)
  expect(drawn.filter((d) => /NaN|undefined/.test(d))).toEqual([])
})

it('preserves a leading relative move in a path and rounds corners', () => {
  expect(strokes([['path', { d: 'm5 12 7-7' }]])).toBe('M0 0m5 12 7-7')
  expect(strokes([['rect', { x: 3, y: 4, width: 18, height: 10, rx: 2 }]])).toBe(
    'M0 0M5 4h14a2 2 0 0 1 2 2v6a2 2 0 0 1 -2 2h-14a2 2 0 0 1 -2 -2v-6a2 2 0 0 1 2 -2z',
  )
})
