import { expect, it } from 'vitest'
import { parseCommand } from './command'

it.each([
  ['/deploy', { name: 'deploy', text: '' }],
  ['/Größe  a\n b ', { name: 'größe', text: 'a\n b' }],
  ['/msg@emi secret', { name: 'msg', text: '@emi secret' }],
  ['/msg: @emi secret', { name: 'msg', text: '@emi secret' }],
  ['/msg\n@emi secret', { name: 'msg', text: '@emi secret' }],
  ['/usr/bin/env', undefined],
  ['/etc/hosts is wrong', undefined],
  ['/index.html', undefined],
  [' /deploy', undefined],
  ['// comment', undefined],
  ['/', undefined],
])('parses %j', (input, want) => expect(parseCommand(input)).toEqual(want))
