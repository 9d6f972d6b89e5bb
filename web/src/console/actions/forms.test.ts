import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { language } from '../../ui/language.svelte'
import { ApiError } from '../api/client'
import type { Migration } from '../api/types'
import { change } from '../model/change.svelte'
import { fieldOf } from '../model/form'
import type { Action } from './action'
import { actionsOf, setPolicy } from './moves'
import { drainCell, updateCell } from './topology'
import { limitWorkspace, moveWorkspace, updateWorkspace } from './workspaces'

const acme = { id: 'W1', slug: 'acme', cell: 'eu-1', homeRegion: 'eu' }
const move = () => moveWorkspace(acme, [{ region: 'eu', cell: 'eu-2' }])
const now = new Date('2030-01-10T12:00').getTime()
const us = (ms: number) => String(ms * 1000)

let requests: Record<string, unknown>[]
let response: object

beforeEach(() => {
  vi.useFakeTimers({ now })
  requests = []
  response = {}
  vi.stubGlobal('fetch', (_: string, { body }: { body: string }) => {
    requests.push(JSON.parse(body) as Record<string, unknown>)
    return Promise.resolve({ ok: true, json: () => Promise.resolve(response) })
  })
})

afterEach(async () => {
  change.close()
  vi.useRealTimers()
  vi.unstubAllGlobals()
  await language.choose('en')
})

/** Opens an action's dialog, fills it in and waits for the preview. */
async function fill(action: Action, input: Record<string, string> = {}) {
  change.open(action)
  for (const [key, text] of Object.entries(input)) change.set(key, text)
  await vi.advanceTimersByTimeAsync(1000)
  vi.setSystemTime(now)
}

async function submit(action: Action, input: Record<string, string> = {}) {
  await fill(action, input)
  expect(await change.confirm()).toBe(true)
  return requests.at(-1)
}

test('durations, percentages, decimals and rates are understood', async () => {
  expect(await submit(move(), { ahead: '2h', pauseMax: '0,5', throttle: '1,500 kB' })).toMatchObject({
    aheadUntilUs: us(now + 7_200_000),
    pauseMaxUs: '500000',
    maxBytesPerS: '1500000',
  })
  expect(await submit(setPolicy({}), { headroom: '30%', perHour: '1,000', pauseMax: '750ms' })).toMatchObject({
    policy: { headroom: 0.3, movesPerHour: 1000, pauseMaxUs: '750000' },
  })
  expect(await submit(updateCell({}), { connections: '50,000', posts: '0,25' })).toMatchObject({
    capacity: { connections: '50000', postsPerS: 0.25 },
  })
})

test('the wait of a scheduled precopy begins at its start', async () => {
  expect(await submit(move(), { at: '2030-01-11T12:00', ahead: '1' })).toMatchObject({
    notBeforeUs: us(now + 24 * 3_600_000),
    aheadUntilUs: us(now + 25 * 3_600_000),
  })
})

test.each<[() => Action, string, string]>([
  [move, 'ahead', 'two hours'],
  [move, 'ahead', '0'],
  [move, 'at', '2030-01-09T12:00'],
  [move, 'pauseMax', '9'],
  [move, 'throttle', '5'],
  [() => setPolicy({}), 'headroom', ''],
  [() => setPolicy({}), 'headroom', '95%'],
  [() => drainCell('eu-1', []), 'atOnce', '2.5'],
  [() => updateCell({}), 'posts', 'many'],
  [() => updateCell({}), 'labels', 'rack=a, rack=b'],
  [() => limitWorkspace(acme), 'requests', '1,2,3'],
])('a value is refused at its field, and nothing is sent (%#)', async (action, key, text) => {
  await fill(action(), { [key]: text })
  expect(change.invalid).toMatchObject([{ key, expected: expect.any(String) }])
  expect(await change.confirm()).toBe(false)
  expect(requests).toHaveLength(1) // the preview of the initial values
})

test('a form that is not edited keeps its values in German', async () => {
  await language.choose('de')
  const limits = { maxPostsPerS: 1.125, maxRequestsPerS: 1250 }
  expect(await submit(limitWorkspace({ ...acme, ...limits }))).toMatchObject(limits)
  const policy = { headroom: 0.125, pauseMaxUs: '1125000' }
  expect(await submit(setPolicy(policy))).toMatchObject({ policy })
})

test('an error of the control plane belongs to the field that it names', () => {
  const keyOf = (action: Action, name: string) => fieldOf(new ApiError('', 'invalid', name), action.fields ?? [])?.key
  expect(keyOf(updateWorkspace(acme), 'workspace.residency[1]')).toBe('residency')
  expect(keyOf(updateCell({}), 'labels[a.b]')).toBe('labels')
  expect(keyOf(setPolicy({}), 'pause_max_us')).toBe('pauseMax')
  expect(keyOf(move(), '')).toBeUndefined()
})

test('a move that loses a protection needs consent, and goes to the previewed cell', async () => {
  response = { migration: { slug: 'acme', to: 'eu-2' }, lostProtections: ['backups: cell eu-2 makes none'] }
  await fill(move())
  expect(change.ready).toBe(false)
  change.lossAccepted = true
  change.set('pauseMax', '1')
  await vi.advanceTimersByTimeAsync(1000)
  expect(change.ready).toBe(false)
  change.lossAccepted = true
  await change.confirm()
  expect(requests.at(-1)).toMatchObject({ toCell: 'eu-2', allowProtectionLoss: true, mutation: {} })
  expect(requests.at(-1)).not.toHaveProperty('toRegion')

  response = {}
  expect(await submit(move())).not.toHaveProperty('allowProtectionLoss')
})

test('a drain allows only losses that the operator has accepted', async () => {
  expect(await submit(drainCell('eu-1', []))).toMatchObject({ convoy: { allowProtectionLoss: false } })
  response = { protectionLosses: [{ slug: 'acme', protections: ['standby: no other cell can hold it'] }] }
  await fill(drainCell('eu-1', []))
  expect(change.ready).toBe(false)
  change.lossAccepted = true
  await change.confirm()
  expect(requests.at(-1)).toMatchObject({ convoy: { allowProtectionLoss: true } })
})

test('a completed move offers only the actions that can succeed', () => {
  const titles = (m: Migration) => actionsOf({ phase: 'moved', ...m }).map((a) => a.title)
  expect(titles({})).toEqual([])
  expect(titles({ canMoveBack: true, canFinalize: true })).toEqual(['Move back', 'Delete source copy'])
})
