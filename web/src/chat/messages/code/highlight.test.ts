import { afterEach, expect, test, vi } from 'vitest'
import { highlight } from './highlight'
import { tokenize } from './tokenize'
import { splitAtMarks } from './tokens'

afterEach(() => {
  vi.useRealTimers()
  vi.unstubAllGlobals()
})

test.each([
  ['go', 'func f() { return "<b>" } // c', { keyword: 'funcreturn', name: 'f', string: '"<b>"', comment: '// c' }],
  ['py', 'x = 1', { literal: '1' }],
  ['c++', 'return;', { keyword: 'return' }],
  ['patch', '+a\n-b', { added: '+a', removed: '-b' }],
])('%s code is split into tokens', async (language, code, want) => {
  const byKind: Record<string, string> = {}
  for (const { kind, text } of (await tokenize({ code, language })) ?? [])
    if (kind) byKind[kind] = (byKind[kind] ?? '') + text
  expect(byKind).toEqual(want)
})

test.each(['text', 'constructor', '__proto__'])('%s has no grammar', async (language) => {
  expect(await tokenize({ code: 'a', language })).toBeUndefined()
})

test('a search match can span tokens', () => {
  const parts = splitAtMarks([{ text: 'go', kind: 'keyword' }, { text: ' run' }], [{ start: 1, end: 4 }])
  expect(parts.map((p) => (p.hit ? `[${p.text}]` : p.text))).toEqual(['g', '[o]', '[ r]', 'un'])
})

test('a worker that hangs is replaced, and code that is no longer shown is skipped', async () => {
  vi.useFakeTimers()
  const calls: string[] = []
  vi.stubGlobal(
    'Worker',
    class {
      onmessage?: (event: unknown) => void
      terminate = () => calls.push('terminate')
      postMessage({ code }: { code: string }) {
        calls.push(code)
        if (code !== 'slow') this.onmessage?.({ data: [{ text: code }] })
      }
    },
  )
  const { signal } = new AbortController()
  const results = Promise.all([
    highlight({ code: 'slow', language: 'go' }, signal),
    highlight({ code: 'removed', language: 'go' }, AbortSignal.abort()),
    highlight({ code: 'fast', language: 'go' }, signal),
  ])
  await vi.runAllTimersAsync()
  expect(await results).toEqual([undefined, undefined, [{ text: 'fast' }]])
  expect(calls).toEqual(['slow', 'terminate', 'fast'])
})
