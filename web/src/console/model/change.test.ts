import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { ApiError } from '../api/client'
import type { Action } from '../actions/action'
import { change } from './change.svelte'

const unavailable = new ApiError('there is no leader now; try again', 'unavailable')
let error: ApiError | undefined
let made = 0

const action: Action = {
  title: 'Cordon',
  scope: 'place',
  run(_, mutation) {
    if (error) return Promise.reject(error)
    if (!mutation.dryRun) made++
    return Promise.resolve({ lines: ['It takes no new workspaces.'] })
  },
}

beforeEach(() => {
  vi.useFakeTimers()
  error = undefined
  made = 0
})

afterEach(() => {
  change.close()
  vi.useRealTimers()
})

test('a preview is retried until the control plane is available', async () => {
  error = unavailable
  change.open(action)
  await vi.advanceTimersByTimeAsync(5_000)
  expect(change.ready).toBe(false)
  error = undefined
  await vi.advanceTimersByTimeAsync(2_000)
  expect(change.ready).toBe(true)
})

test('a change waits for a leader and is applied once', async () => {
  change.open(action)
  await vi.advanceTimersByTimeAsync(0)
  error = unavailable
  const done = change.confirm()
  await vi.advanceTimersByTimeAsync(5_000)
  error = undefined
  await vi.advanceTimersByTimeAsync(2_000)
  expect(await done).toBe(true)
  expect(made).toBe(1)
})

test('a change with an unknown outcome is not retried, and closing the dialog stops retries', async () => {
  change.open(action)
  await vi.advanceTimersByTimeAsync(0)
  error = new ApiError('the leader did not answer', 'unknown')
  expect(await change.confirm()).toBe(false)
  expect(change.error?.kind).toBe('unknown')

  change.close()
  error = undefined
  change.open(action)
  await vi.advanceTimersByTimeAsync(0)
  error = unavailable
  const done = change.confirm()
  await vi.advanceTimersByTimeAsync(2_000)
  change.close()
  error = undefined
  await vi.advanceTimersByTimeAsync(5_000)
  expect(await done).toBe(false)
  expect(made).toBe(0)
})
