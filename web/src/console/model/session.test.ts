import { afterEach, beforeEach, expect, test, vi } from 'vitest'

const noLeader = () => refusal(503, 'unavailable', 'there is no leader now; try again')
const refusal = (status: number, kind: string, message: string) =>
  new Response(JSON.stringify({ message }), { status, headers: { 'Parley-Kind': kind } })
const ann = () => Response.json({ operator: { name: 'ann', scopes: ['read'] }, expiresUs: '1' })

/** Returns the fake node's response to a call. `stale` is true if the call allows a stale read. */
let answer: (call: string, stale: boolean) => Response

beforeEach(() => {
  vi.resetModules()
  vi.useFakeTimers()
  vi.stubGlobal('fetch', (url: string, how: { headers: Record<string, string> }) =>
    Promise.resolve(answer(url.split('/').pop() ?? '', how.headers['Parley-Consistency'] === 'stale')),
  )
})

afterEach(() => {
  vi.useRealTimers()
  vi.unstubAllGlobals()
  history.replaceState(null, '', '/')
})

const open = async (at: string) => {
  history.replaceState(null, '', at)
  const { session } = await import('./session.svelte')
  void session.start()
  await vi.advanceTimersByTimeAsync(10_000)
  return session
}

test('any node can identify the signed-in operator when there is no leader', async () => {
  answer = (_, stale) => (stale ? ann() : noLeader())
  const session = await open('/')
  expect(session.state).toBe('in')
  expect(session.operator.name).toBe('ann')
})

test('the operator is not shown as signed out while the control plane is unavailable', async () => {
  answer = noLeader
  const session = await open('/')
  expect(session.state).toBe('loading')
  expect(session.error).toContain('no leader')
  answer = ann
  await vi.advanceTimersByTimeAsync(2_000)
  expect(session.state).toBe('in')
  expect(session.error).toBe('')
})

test('a sign-in link waits for a leader and is invalid only if the leader rejects it', async () => {
  const nobody = () => refusal(401, 'unauthentic', 'nobody is signed in here')
  answer = (call) => (call === 'GetSession' ? nobody() : noLeader())
  const session = await open('/#in=secret')
  expect(location.hash).toBe('')
  expect(session.link).toEqual({ secret: 'secret' })
  answer = (call) => (call === 'GetSession' ? nobody() : ann())
  await vi.advanceTimersByTimeAsync(2_000)
  expect(session.link?.info?.operator?.name).toBe('ann')
  answer = noLeader
  const signedIn = session.signIn()
  await vi.advanceTimersByTimeAsync(10_000)
  expect(session.link?.info).toBeDefined()
  expect(session.error).toContain('no leader')
  answer = () => refusal(401, 'unauthentic', 'this link was used')
  await vi.advanceTimersByTimeAsync(2_000)
  await signedIn
  expect(session.link).toEqual({ secret: 'secret', error: 'this link was used' })
})

test('signing out waits for a leader, and does not pretend to succeed without one', async () => {
  answer = ann
  const session = await open('/')
  answer = noLeader
  const failed = expect(session.signOut()).rejects.toThrow('no leader')
  await vi.advanceTimersByTimeAsync(60_000)
  await failed
  expect(session.state).toBe('in')

  const signedOut = session.signOut()
  await vi.advanceTimersByTimeAsync(2_000)
  answer = () => Response.json({})
  await vi.advanceTimersByTimeAsync(2_000)
  await signedOut
  expect(session.state).toBe('out')
})
