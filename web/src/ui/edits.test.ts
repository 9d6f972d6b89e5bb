import { afterEach, expect, it } from 'vitest'
import { FormEdits } from './edits'

afterEach(() => document.body.replaceChildren())

/** Tracks markup, and returns its first field after the user has pressed a key in it. */
function track(markup: string) {
  const root = document.body.appendChild(document.createElement('div'))
  root.innerHTML = markup
  const edits = new FormEdits()
  edits.track(root)
  const field = root.querySelector('input, textarea, select') as HTMLInputElement
  return { edits, field, press: () => field.dispatchEvent(new Event('keydown')) }
}

it.each([
  ['<form><input></form>', true],
  ['<form><textarea></textarea></form>', true],
  ['<form><select><option>a</option><option>b</option></select></form>', true],
  ['<form><input type="hidden"></form>', true],
  ['<form><input type="search"></form>', false],
  ['<form><input autocomplete="current-password"></form>', false],
  ['<input>', false],
])('a change in %s is unsaved input: %s', (markup, expected) => {
  const { edits, field, press } = track(markup)
  press()
  field.value = 'b'
  expect(edits.any).toBe(expected)
})

it('ignores a value that loads late, a reverted change and a form that has gone', () => {
  const { edits, field, press } = track('<form><input type="checkbox"></form>')
  field.checked = true
  press()
  expect(edits.any).toBe(false)
  field.click()
  expect(edits.any).toBe(true)
  field.click()
  expect(edits.any).toBe(false)
  field.click()
  field.form?.remove()
  expect(edits.any).toBe(false)
})

it('notices a change that no key or pointer announced', () => {
  const { edits, field } = track('<form><input></form>')
  field.value = 'autofilled'
  field.dispatchEvent(new Event('input'))
  expect(edits.any).toBe(true)
})
