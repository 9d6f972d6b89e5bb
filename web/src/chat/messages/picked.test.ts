import { expect, test } from 'vitest'
import { PickedNames } from './picked.svelte'

test.each([
  ['@Ann Lee, look', '@ann, look'],
  ['ask @Ann and @Ann Lee.', 'ask @ann.k and @ann.'],
  ['*@Ann Lee*', '*@ann*'],
  ['@Anna @Ann.b me@Ann', '@Anna @Ann.b me@Ann'],
  ['`@Ann Lee`', '`@Ann Lee`'],
  ['@Alex (alex.kim) hi', '@alex.kim hi'],
])('the editor text %j is the draft %j', (shown, draft) => {
  const names = new PickedNames()
  names.add('@Ann', '@ann.k')
  names.add('@Ann Lee', '@ann')
  names.add('@Alex (alex.kim)', '@alex.kim')
  expect(names.toDraft(shown)).toBe(draft)
  expect(names.shown(draft)).toBe(shown)
  expect(names.shown('a draft from another tab')).toBe('a draft from another tab')
})
