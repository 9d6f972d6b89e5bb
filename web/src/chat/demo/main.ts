import { start } from '../../ui/start'
import App from '../App.svelte'
import type { App as Model, Status, Timeline, Workspace } from '../model/types'
import { openFakeApp } from '../model/fake.svelte'

/**
 * Runs the chat client on fake data, for previews and screen tests. It is not part of the production build. Query
 * parameters such as `?state=offline&channels=40` select the scenario.
 */
const query = new URLSearchParams(location.search)
const number = (name: string, usual: number) => Number(query.get(name) ?? usual)

const app = openFakeApp({
  users: number('people', 30),
  channels: number('channels', 12),
  messages: number('messages', 400),
})

type Changeable<T> = { -readonly [K in keyof T]: T[K] }
const workspace = app.workspaces[0] as Changeable<Workspace> | undefined

const long = 'customer-success-and-onboarding-of-enterprise-accounts-in-northern-europe-and-beyond'

const states: Record<string, () => unknown> = {
  nobody: () => ((app as Changeable<Model>).workspaces = []),
  offline: () => workspace && (workspace.status = 'offline' satisfies Status),
  reconnecting: () => workspace && (workspace.status = 'reconnecting' satisfies Status),
  long: () => workspace?.createChannel({ name: long, topic: `${long.replaceAll('-', ' ')}. `.repeat(3) }),
  error: () => {
    const room = workspace?.open(workspace.channels[0]?.id ?? '') as Changeable<Timeline> | undefined
    if (room)
      Object.defineProperties(room, { items: { value: [] }, problem: { value: 'request timed out after 10 s' } })
  },
}

await states[query.get('state') ?? '']?.()
await start(App, { app })
