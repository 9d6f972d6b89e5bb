import { expect, test } from 'vitest'
import { toChannelName } from './channels'

test.each([
  ['Q1 Planung & Budget', 'q1-planung-budget'],
  ["#Bob's team!", 'bobs-team'],
  ['dev/ops (EU)', 'dev-ops-eu'],
  ['C++ and C#_v1.2', 'c++-and-c#_v1.2'],
  ['Büro 東京', 'büro-東京'],
])('%j becomes the channel name %j', (typed, name) => {
  expect(toChannelName(typed)).toBe(name)
})
