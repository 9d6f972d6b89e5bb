import { expect, it } from 'vitest'
import { parseCommand, parseReaction } from './command'

it.each([
  ['/deploy', { name: 'deploy', text: '' }],
  ['/Größe  a\n b ', { name: 'größe', text: 'a\n b' }],
  ['/msg@emi secret', { name: 'msg', text: '@emi secret' }],
  ['/msg: @emi secret', { name: 'msg', text: '@emi secret' }],
  ['/msg\n@emi secret', { name: 'msg', text: '@emi secret' }],
  ['／msg @bob secret', { name: 'msg', text: '@bob secret' }],
  ['／ＭＳＧ＠bob secret', { name: 'msg', text: '＠bob secret' }],
  ['／(^o^)＼', undefined],
  ['/usr/bin/env', undefined],
  ['/etc/hosts is wrong', undefined],
  ['/index.html', undefined],
  [' /deploy', undefined],
  ['// comment', undefined],
  ['/', undefined],
])('parses %j', (input, want) => expect(parseCommand(input)).toEqual(want))

it.each([
  ['+:tada:', 'tada'],
  ['+:+1::skin-tone-3: ', '+1::skin-tone-3'],
  ['+🎉 ', '🎉'],
  ['+1', undefined],
  ['+:tada: well done', undefined],
  [' +:tada:', undefined],
])('parses the reaction %j', (input, want) => expect(parseReaction(input)).toBe(want))
