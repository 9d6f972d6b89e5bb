import { expect, test } from 'vitest'
import { shortcutKey } from './keyboard'

test.each([
  ['Russian', 'л', 'KeyK', false, 'k'],
  ['Russian', 'А', 'KeyF', true, 'f'],
  ['Russian', 'б', 'Comma', false, ','],
  ['Russian', '.', 'Slash', false, '/'],
  ['Greek', 'β', 'KeyB', false, 'b'],
  ['Arabic', 'لا', 'KeyB', false, 'b'],
  ['Thai', 'ิ', 'KeyB', false, 'b'],
  ['Dvorak', 'k', 'KeyV', false, 'k'],
  ['German', '/', 'Digit7', true, '/'],
  ['German', '-', 'Slash', false, '-'],
  ['French', 'é', 'Digit2', false, '2'],
  ['French', '-', 'Digit6', false, '-'],
  ['US', 'ArrowUp', 'ArrowUp', false, 'arrowup'],
])('%s layout: %s on %s', (_layout, key, code, shiftKey, want) => {
  expect(shortcutKey(new KeyboardEvent('keydown', { key, code, shiftKey }))).toBe(want)
})
