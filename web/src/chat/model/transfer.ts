import type { DetailedError } from 'tus-js-client'
import { responseError, sleep, type Api } from './api'
import type { StoredFile } from './file-types'
import { filePath, uploadPath, uploadsPath } from './paths'
import { toApiError, translatedError } from './problem'

/** The size of one request, unless a proxy refuses it. */
const maxChunkBytes = 32 * 2 ** 20
/** The default body limit of nginx. Below it, each refusal halves the size, down to `minChunkBytes`. */
const smallChunkBytes = 2 ** 20
const minChunkBytes = 64 * 2 ** 10
/** The size that each session's uploads start with, once a proxy has refused a larger one. */
const reducedChunkBytes = new WeakMap<Api, number>()
/** A request fails if it makes no progress for this long. */
const stallTimeoutMs = 60_000
/** The delays between consecutive attempts that store no new data. */
const retryDelaysMs = [100, 500, 1_000, 2_000, 3_000]

/** The state of a resumable upload. */
export interface Transfer {
  /** The upload's ID, which becomes the file's ID. It is empty until the server has created the upload. */
  id: string
  /** The number of bytes sent. */
  sent: number
}

/**
 * Uploads a file with the tus protocol, or resumes the upload `transfer.id`. It keeps `transfer` up to date, retries
 * transient errors, fails over between edges, and sends smaller requests if a proxy limits their size.
 */
export async function upload(api: Api, file: File, transfer: Transfer, signal: AbortSignal): Promise<StoredFile> {
  let stored = 0
  let failures = 0
  let chunkBytes = reducedChunkBytes.get(api) ?? maxChunkBytes
  const onStored = (offset: number) => {
    if (offset > stored) [stored, failures] = [offset, 0]
  }
  for (;;) {
    await checkReadable(file)
    const edge = api.edges.first
    const resuming = transfer.id !== ''
    try {
      await attempt({ api, edge, file, transfer, chunkBytes, signal, onStored })
      break
    } catch (err) {
      signal.throwIfAborted()
      const problem = toApiError(err)
      const requestBytes = Math.min(chunkBytes, file.size - stored)
      if (problem.kind === 'proxy_limit' && requestBytes > minChunkBytes) {
        chunkBytes = Math.max(Math.min(Math.floor(requestBytes / 2), smallChunkBytes), minChunkBytes)
        reducedChunkBytes.set(api, chunkBytes)
        continue
      }
      // The browser hides a refusal that lacks CORS headers, or whose connection is closed before the body is sent.
      if (problem.kind === 'offline' && failures > 0) chunkBytes = Math.min(chunkBytes, smallChunkBytes)
      const expired = resuming && problem.kind === 'not_found'
      if (expired) transfer.id = ''
      // After a conflict, the next attempt asks for the server's offset. A full disk does not recover in seconds.
      const transient = expired || problem.kind === 'conflict' || (problem.retryable && problem.kind !== 'full')
      const delay = retryDelaysMs[failures++]
      if (!transient || delay === undefined) throw problem
      if (problem.kind === 'offline') api.edges.avoid(edge)
      await sleep(Math.max(delay, problem.retryAfterMs))
    }
  }
  const { id, name, type, size, width, height, thumbnail } = await api.get<StoredFile>(filePath(transfer.id))
  return { id, name, type, size, width, height, thumbnail }
}

/** Detects folders and files that have changed on disk, which the browser would report as network errors. */
async function checkReadable(file: File): Promise<void> {
  try {
    await (file.size > 0 ? file.slice(0, 1) : file).arrayBuffer()
  } catch {
    throw translatedError('unreadable', 'cannot read the file; it may be a folder, or it was changed or removed')
  }
}

interface Attempt {
  api: Api
  edge: string
  file: File
  transfer: Transfer
  chunkBytes: number
  signal: AbortSignal
  /** Reports the offset up to which the server has stored the file. */
  onStored(offset: number): void
}

/** Sends the rest of a file to one edge, without retries. */
async function attempt({ api, edge, file, transfer, chunkBytes, signal, onStored }: Attempt): Promise<void> {
  const offline = translatedError('offline', 'the connection was lost during the upload')
  const { Upload } = await import('tus-js-client').catch(() => Promise.reject(offline))
  signal.throwIfAborted()
  if (!api.credentials(edge)) throw offline
  const { promise, resolve, reject } = Promise.withResolvers<unknown>()
  const stop = () => reject(offline)
  let stall = setTimeout(stop, stallTimeoutMs)
  const tus = new Upload(file, {
    // Given both, the library would start again from zero after any failed HEAD request.
    ...(transfer.id ? { uploadUrl: edge + uploadPath(transfer.id) } : { endpoint: edge + uploadsPath }),
    metadata: { filename: file.name.toWellFormed() },
    chunkSize: chunkBytes,
    retryDelays: null,
    storeFingerprintForResuming: false,
    // The session key can be renewed during a long upload.
    onBeforeRequest: (request) => {
      for (const [name, value] of Object.entries(api.credentials(edge) ?? {})) request.setHeader(name, value)
    },
    onAfterResponse: (_, response) => {
      if (response.getStatus() < 300) onStored(Number(response.getHeader('Upload-Offset')))
    },
    onUploadUrlAvailable: () => (transfer.id = tus.url?.split('/').at(-1) ?? ''),
    onProgress: (sent) => {
      transfer.sent = sent
      clearTimeout(stall)
      stall = setTimeout(stop, stallTimeoutMs)
    },
    onSuccess: resolve,
    onError: (err) => {
      const response = (err as DetailedError).originalResponse
      if (!response || response.getStatus() < 400) return stop()
      const headers = { 'Retry-After': response.getHeader('Retry-After') ?? '' }
      void responseError(new Response(response.getBody(), { status: response.getStatus(), headers })).then(reject)
    },
  })
  signal.addEventListener('abort', stop)
  try {
    tus.start()
    await promise
  } finally {
    clearTimeout(stall)
    signal.removeEventListener('abort', stop)
    await tus.abort()
  }
}

/** Deletes an upload or a file that was never posted. If that fails, the server removes it later. */
export function discard(api: Api, id: string, finished: boolean): void {
  const request = finished
    ? api.call('DELETE', filePath(id))
    : api.call('DELETE', uploadPath(id), { headers: { 'Tus-Resumable': '1.0.0' } })
  void request.catch(() => undefined)
}
