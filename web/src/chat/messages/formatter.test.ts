import { expect, test } from 'vitest'
import { continueList } from './format-list'
import { Formatter } from './formatter.svelte'
import type { TextInput } from './input'
import { formats, readStyles } from './styled-text'

const commands: Record<string, number> = {
  'Ⓑ': formats.bold,
  'Ⓘ': formats.italic,
  'Ⓢ': formats.struck,
  'Ⓒ': formats.code,
}

/** An input in which guillemets mark the selection. */
class Input implements TextInput {
  readonly formatter = new Formatter((text, index) => (text.startsWith('@Ann Lee', index) ? 8 : 0))
  value: string
  selectionStart: number
  selectionEnd: number

  constructor(marked: string) {
    this.value = marked.replace(/[«»]/g, '')
    this.selectionStart = marked.indexOf('«')
    this.selectionEnd = marked.indexOf('»') - 1
  }

  focus() {}

  setSelectionRange(from: number, to: number) {
    ;[this.selectionStart, this.selectionEnd] = [from, to]
  }

  replace(text: string, from: number, to: number) {
    this.formatter.onEdit(this.value)
    this.value = this.value.slice(0, from) + text + this.value.slice(to)
    this.setSelectionRange(from + text.length, from + text.length)
    this.formatter.correct(this)
  }

  /** Presses keys. A circled letter toggles its format, ⌫ is Backspace and ⇥ is End. */
  press(keys: string): this {
    for (const key of keys) {
      const { value, start, end } = this.formatter.follow(this)
      const nextItem = key === '\n' && continueList(value, start, end)
      if (commands[key]) this.formatter.toggle(this, commands[key])
      else if (nextItem) this.formatter.edit(this, nextItem)
      else if (key === '⇥') this.setSelectionRange(value.length, value.length)
      else if (key === '⌫') this.replace('', start === end ? Math.max(start - 1, 0) : start, end)
      else this.replace(key, start, end)
    }
    return this
  }

  toString(): string {
    const { value, selectionStart: start, selectionEnd: end } = this
    return `${value.slice(0, start)}«${value.slice(start, end)}»${value.slice(end)}`
  }
}

test.each([
  ['ⒷhiⒷ x', '*hi* x'],
  ['Ⓑhi Ⓑx', '*hi* x'],
  ['ⒸhiⒸ x', '`hi` x'],
  ['Ⓒhi Ⓒx', '`hi` x'],
  ['ⒸaⒸ ⒸbⒸ', '`a` `b`'],
  ['Ⓒ- a *b*Ⓒ.', '`- a *b*`.'],
  ['say Ⓑ', 'say '],
  ['Ⓑone two ', '*one two* '],
  ['Ⓑ(a) - b', '*(a) - b*'],
  ['Ⓑ?!', '?!'],
  ['Ⓑone\ntwoⒷ x', '*one*\n*two* x'],
  ['- Ⓑone\ntwo', '- *one*\n- *two*'],
  ['> Ⓢone\ntwo', '> ~one~\n> ~two~'],
  ['ⒷⒾa Ⓑb Ⓘc', '*_a* b_ c'],
  ['ⒷaⒸ bⒸ c', '*a `b` c*'],
  ['reⒷleaⒷse it', '*release* it'],
  ['这是Ⓑ重要Ⓑ的', '这是*重要*的'],
  ['👍🏽 Ⓑa 👍🏽Ⓑ b', '👍🏽 *a 👍🏽* b'],
  ['Ⓑsee https://x.org/aⒷ now', '*see https://x.org/a* now'],
  ['Ⓑ:tada: yes', '*:tada: yes*'],
  ['Ⓘ@Ann Lee hi', '@Ann Lee _hi_'],
  ['Ⓑa⌫', ''],
  ['Ⓑa⌫b', '*b*'],
  ['Ⓑhi x⌫⌫⌫o', '*ho*'],
  ['ⒷhiⒷ⌫', '*h*'],
  ['Ⓑhi* x', '*hi* x'],
  ['Ⓑuse _private_var', '*use _private_var*'],
  // Markers that the user types stay where they are.
  ['*a* _private_var 2*3*4 `x`s', '*a* _private_var 2*3*4 `x`s'],
  ['**a** b', '**a** b'],
  ['*a*⌫', '*a'],
])('typing %j gives %j', (keys, want) => {
  expect(new Input('«»').press(keys).value).toBe(want)
})

test.each([
  ['ship «it »today', 'Ⓑ', 'ship *«it»* today'],
  ['ship« it\n»today', 'Ⓑ', 'ship *«it»*\ntoday'],
  ['re«lea»se', 'Ⓑ', '*«release»*'],
  ['re«lea»se', 'Ⓒ', '`«release»`'],
  ['这是«重要»的', 'Ⓑ', '这是*«重要»*的'],
  ['«one \n\ntwo»', 'Ⓑ', '*«one* \n\n*two»*'],
  ['«- one\n> two»', 'Ⓑ', '«- *one*\n> *two»*'],
  ['ship *«it»* today', 'Ⓑ', 'ship «it» today'],
  ['ship «*it* »today', 'Ⓑ', 'ship «it» today'],
  ['*«one*\n*two»*', 'Ⓑ', '«one\ntwo»'],
  ['*a «b» c*', 'Ⓑ', '*a* «b» *c*'],
  ['«a *b* c»', 'Ⓑ', '*«a b c»*'],
  ['*_«a»_*', 'Ⓑ', '_«a»_'],
  ['hi @Ann «Lee»', 'Ⓑ', 'hi *«@Ann Lee»*'],
  ['```\n«a»\n```', 'Ⓑ', '```\n«a»\n```'],
  ['*hi«»*', ' x', '*hi x«»*'],
  ['*one «»two*', 'Ⓑx ', '*one* x «»*two*'],
  ['«»*hi*', '⇥s', '*his«»*'],
  ['*a «b* c» d', '⌫', '*a* «» d'],
  ['*«hi»*', 'x', '*x«»*'],
])('in %j, the keys %j give %j', (input, keys, want) => {
  expect(String(new Input(input).press(keys))).toBe(want)
})

test('the toolbar shows the formats at the caret, until the text is sent', () => {
  const input = new Input('«»').press('Ⓑ')
  const active = () => input.formatter.active(input.value)
  expect(active()).toBe(formats.bold)
  input.press('a Ⓘ')
  expect([active(), input.formatter.active('')]).toEqual([formats.bold | formats.italic, 0])
})

test.each(Array.from({ length: 200 }, (_, seed) => seed + 1))('typed words get their formats (seed %d)', (seed) => {
  const random = (n: number) => (seed = (seed * 48_271) % 2_147_483_647) % n
  const pick = (choices: readonly string[]) => choices[random(choices.length)] ?? ''
  const input = new Input('«»')
  const want: [string, number][] = []
  let [keys, text, active] = ['', '', 0]
  const toggle = () => {
    const key = pick(['', '', ...Object.keys(commands)])
    active ^= commands[key] ?? 0
    return key
  }
  for (let n = 0; n < 10; n++) {
    const [word, space] = [pick(['ok', 'Größe', "it's", 'v2', '(a)', 'done.', '日本']), pick([' ', ' ', '  ', '\n'])]
    keys += toggle() + word + pick(['', '', 'x⌫'])
    want.push([word, active])
    keys += toggle() + space
    text += word + space
  }
  const shown = readStyles(input.press(keys).value)
  const got = [...shown.text.matchAll(/\S+/g)].map(({ 0: word, index }) => [word, shown.styles[index]])
  expect([shown.text, got], JSON.stringify([keys, input.value])).toEqual([text, want])
})
