import { afterEach, beforeEach, vi } from 'vitest'
import type { Message, Timeline } from '../types'
import { advance, Browser, first } from './page'
import { Server } from './server'

export let server: Server
export let browser: Browser

/** Gives each test fake timers, and a browser in which Ann (U1) is signed in. She shares C1 and private C2 with Bob. */
export function useWorkspace(edges = ['http://edge-1']): void {
  beforeEach(() => {
    vi.useFakeTimers({ now: new Date('2026-03-02T09:00:00Z') })
    localStorage.clear()
    server = new Server(edges)
    for (const [i, name] of ['Ann', 'Bob', 'Bea'].entries()) server.user(`U${i + 1}`, name.toLowerCase(), name)
    server.channel('C1', 'general', ['U1', 'U2'])
    server.channel('C2', 'plans', ['U1', 'U2'], true)
    server.signIn('U1')
    browser = new Browser(server)
  })

  afterEach(() => {
    browser.close()
    vi.restoreAllMocks()
    vi.useRealTimers()
  })
}

/** Opens a channel in a new tab and waits until it is cached. */
export async function visit(channelId = 'C1') {
  const app = await browser.open()
  const ws = first(app)
  return settled({ app, ws, room: ws.open(channelId) })
}

/** Lets one second pass and returns the result. */
export async function settled<R>(result?: R | Promise<R>): Promise<R> {
  await Promise.allSettled([result, advance(1_000)])
  return result as R
}

export const network = () => server.network('http://edge-1')
export const texts = (t: Timeline) => t.items.map((m) => m.text)

export function message(t: Timeline, text: string): Message {
  const m = t.items.find((m) => m.text === text)
  if (!m) throw new Error(`the timeline has no message "${text}"`)
  return m
}
