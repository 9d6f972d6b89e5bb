import { expect, test } from 'vitest'
import { iconText } from './workspace-icon'

test('similar workspace names get different icons', () => {
  const names = ['Acme', 'acme-labs', 'apex', '東京支社', '']
  expect(names.map((name) => iconText({ name }))).toEqual(['Ac', 'AL', 'Ap', '東京', ''])
})
