import { expect, test } from 'vitest'
import { slugOf } from './slug'

test.each([
  ['Acme Inc.', 'acme-inc'],
  ['Müller & Söhne', 'muller-sohne'],
  ['Joe’s Straße', 'joes-strasse'],
  ['株式会社', 'workspace'],
  [`${'a'.repeat(39)} b`, 'a'.repeat(39)],
])('%s becomes %s', (name, slug) => expect(slugOf(name)).toBe(slug))
