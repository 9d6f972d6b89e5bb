import { expect, test } from 'vitest'
import { noMatch, rankName } from './match'

test.each(['design review', 'design_review', 'designreview', 'desrev', 'dr', 'review', 'Design-R'])(
  '%s finds design-review',
  (query) => {
    expect(rankName('design-review', query)).toBeLessThan(noMatch)
  },
)

test.each(['review design', 'dsgn', 'design reviews', '--'])('%s does not find design-review', (query) => {
  expect(rankName('design-review', query)).toBe(noMatch)
})

test('closer matches rank first', () => {
  const names = ['dev-ops', 'android-dev', 'design-events', 'webdev', 'dev']
  expect(names.sort((a, b) => rankName(a, 'dev') - rankName(b, 'dev'))).toEqual([
    'dev',
    'dev-ops',
    'android-dev',
    'webdev',
    'design-events',
  ])
})
