/**
 * Highlights code in a web worker. Some input makes a grammar's regular expressions very slow, and a worker can be
 * terminated without ever blocking the page.
 */
import './syntax.css'
import type { Request } from './tokenize'
import type { Token } from './tokens'

/** Includes the download of the worker and the grammar. */
const timeoutMs = 10_000
/** Longer code would need too many elements. */
const lengthMax = 20_000

let worker: Worker | undefined
/** Requests run one at a time. Each belongs to a rendered code block, or is skipped. */
let queue: Promise<unknown> = Promise.resolve()

/** Returns the tokens of the code, or undefined if it cannot be highlighted or `signal` aborts before it starts. */
export function highlight(request: Request, signal: AbortSignal): Promise<Token[] | undefined> {
  const result = queue.then(() => (signal.aborted || request.code.length > lengthMax ? undefined : run(request)))
  queue = result.catch(() => undefined)
  return result
}

function run(request: Request): Promise<Token[] | undefined> {
  const current = (worker ??= new Worker(new URL('./tokenize.worker.ts', import.meta.url), { type: 'module' }))
  return new Promise((resolve) => {
    const fail = () => {
      clearTimeout(timer)
      current.terminate()
      worker = undefined
      resolve(undefined)
    }
    const timer = setTimeout(fail, timeoutMs)
    current.onerror = fail
    current.onmessage = ({ data }: MessageEvent<Token[] | undefined>) => {
      clearTimeout(timer)
      resolve(data)
    }
    current.postMessage(request)
  })
}
