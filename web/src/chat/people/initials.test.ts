import { expect, test } from 'vitest'
import { initialsOf } from './initials'

test.each([
  ['Alex', 'Alex (alex.kim)', 'A'],
  ['Ann Lee', 'Ann Lee (ann)', 'AL'],
  ['🎉 Émile de Roy', '🎉 Émile de Roy', 'ÉD'],
  ['', 'alex.kim', 'AK'],
])('the initials of %j, shown as %j, are %j', (displayName, label, initials) => {
  expect(initialsOf({ displayName, label }, 2)).toBe(initials)
})
