import { expect, test } from 'vitest'
import { contentOf } from './content'

const url = 'https://example.com/a'

test.each<[Record<string, string | File>, string | undefined]>([
  [{ title: 'Plan', text: 'one\r\ntwo', url }, `Plan\none\ntwo\n${url}`],
  [{ title: 'Plan', text: `Plan ${url}`, url }, `Plan ${url}`],
  [{ title: '', text: url, url }, url],
  [{ files: new File(['data'], 'photo.png') }, ''],
  [{ text: ' ', files: new File([], '') }, undefined],
  [{ text: new File(['data'], 'text.txt'), files: 'not a file' }, undefined],
])('the shared form %j has the text %j', (fields, text) => {
  const form = new FormData()
  for (const [name, value] of Object.entries(fields)) form.set(name, value)
  expect(contentOf(form)?.text).toBe(text)
})
