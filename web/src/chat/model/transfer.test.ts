import type { UploadOptions } from 'tus-js-client'
import { expect, it, onTestFinished, vi } from 'vitest'
import type { Api } from './api'
import { upload } from './transfer'

/** How the server responds to a request of the given size: with a status and a body, or by closing the connection. */
let respond: (bytes: number) => [number, string] | 'reset'
let requests: number[]

// The fake sends only the first chunk. test/web/files.test.ts covers the library, in a browser.
vi.mock('tus-js-client', () => ({
  Upload: class {
    constructor(
      readonly file: File,
      readonly options: UploadOptions,
    ) {}
    start() {
      const bytes = Math.min(this.file.size, this.options.chunkSize ?? Infinity)
      requests.push(bytes)
      const response = respond(bytes)
      if (response === 'reset') return this.options.onError?.(new Error('reset'))
      const [status, body] = response
      if (status < 300) return this.options.onSuccess?.({} as never)
      const originalResponse = {
        getStatus: () => status,
        getBody: () => body,
        getHeader: () => (status === 429 ? '5' : undefined),
      }
      this.options.onError?.(Object.assign(new Error('refused'), { originalResponse }))
    }
    abort() {}
  },
}))

// Node 20 lacks this function.
Promise.withResolvers ??= <T>() => {
  const parts = {} as PromiseWithResolvers<T>
  parts.promise = new Promise<T>((resolve, reject) => Object.assign(parts, { resolve, reject }))
  return parts
}

const KiB = 2 ** 10
const MiB = 2 ** 20
const newApi = () =>
  ({ edges: { first: '', avoid: vi.fn() }, credentials: () => ({}), get: vi.fn(() => ({})) }) as unknown as Api

/** Copies nginx, which responds with an HTML page if Content-Length exceeds client_max_body_size. */
const nginx =
  (limit: number): typeof respond =>
  (bytes) =>
    bytes > limit ? [413, '<html><title>413 Request Entity Too Large</title></html>'] : [204, '']

function send(size: number, server: typeof respond, api = newApi()) {
  requests = []
  respond = server
  const file = { name: 'a.bin', size, slice: () => ({ arrayBuffer: vi.fn() }) } as unknown as File
  return upload(api, file, { id: '', sent: 0 }, new AbortController().signal)
}

it('sends smaller requests after a proxy refuses one, also for the next file', async () => {
  const api = newApi()
  await send(100 * MiB, nginx(300 * KiB), api)
  expect(requests).toEqual([32 * MiB, MiB, 512 * KiB, 256 * KiB])
  await send(3 * MiB, nginx(300 * KiB), api)
  expect(requests).toEqual([256 * KiB])
})

it('sends smaller requests if large ones lose their connection', async () => {
  await send(3 * MiB, (bytes) => (bytes > MiB ? 'reset' : [204, '']))
  expect(requests).toEqual([3 * MiB, 3 * MiB, MiB])
})

it('names the proxy if it refuses the smallest request', async () => {
  await expect(send(200 * KiB, nginx(KiB))).rejects.toMatchObject({ kind: 'proxy_limit' })
  expect(requests).toEqual([200 * KiB, 100 * KiB, 64 * KiB])
})

it('does not repeat a request that Parley refuses', async () => {
  const refusal = JSON.stringify({ kind: 'too_large', detail: 'the quota is exceeded' })
  await expect(send(3 * MiB, () => [413, refusal])).rejects.toThrow('The quota is exceeded')
  expect(requests).toEqual([3 * MiB])
})

it('gives a reason for a refusal without a body', async () => {
  await expect(send(KiB, () => [403, ''])).rejects.toThrow('status 403')
})

it('waits for the delay that a busy workspace asks for', async () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const times: number[] = []
  const sent = send(KiB, () => (times.push(Date.now()) < 3 ? [429, '{"kind":"exhausted"}'] : [204, '']))
  while (times.length < 3) await vi.advanceTimersByTimeAsync(100)
  await sent
  expect((times[2] ?? 0) - (times[0] ?? 0)).toBeGreaterThanOrEqual(10_000)
})
