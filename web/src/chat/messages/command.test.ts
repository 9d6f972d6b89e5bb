import { expect, it } from 'vitest'
import { parseCommand } from './command'

it.each([
  ['/deploy', { name: 'deploy', text: '' }],
  ['/Größe  a\n b ', { name: 'Größe', text: 'a\n b' }],
  ['/etc/hosts is wrong', undefined],
  ['/index.html', undefined],
  [' /deploy', undefined],
  ['// comment', undefined],
  ['/', undefined],
])('parses %j', (input, want) => expect(parseCommand(input)).toEqual(want))
