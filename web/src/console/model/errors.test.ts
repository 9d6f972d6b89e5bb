import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { ApiError } from '../api/client'
import { de } from '../strings/de'
import { en } from '../strings/en'
import { errorText } from './errors'

test('the control plane has every error that the console translates', () => {
  const files = globSync(join(import.meta.dirname, '../../../../controlplane/{api,node,pass,state}/*.go'))
  const source = files.flatMap((file) => (file.endsWith('_test.go') ? [] : readFileSync(file, 'utf8'))).join('')
  // A final %s also stands for the rest of a message.
  const formats = Object.keys(en.errors.known).map((format) => format.replace(/%s$/, ''))
  expect(formats.filter((format) => !source.includes(format))).toEqual([])
})

test('errors name no versions, API fields or commands', () => {
  const modified = new ApiError('version is 2565, expected 2212: the object was modified', 'precondition')
  expect(errorText(modified, de)).toMatch(/^Dies wurde geändert, \D+$/)
  const noRegion = new ApiError('workspace.residency[0]: region "mars" not found', 'invalid', 'workspace.residency[0]')
  expect(errorText(noRegion, en)).toBe('Region mars does not exist.')
  const guarded = new ApiError('cell eu-1 is protected from deletion; first run: parley cell update', 'conflict')
  expect(errorText(guarded, en)).toBe('eu-1 is protected from deletion. Choose “Disable deletion protection” first.')
  expect(errorText(new ApiError('to_cell: is full', 'invalid', 'to_cell'), en)).toBe('is full')
  expect(errorText(new ApiError('TypeError: Failed to fetch', 'unreachable'), de)).toBe(de.errors.unreachable)
})
