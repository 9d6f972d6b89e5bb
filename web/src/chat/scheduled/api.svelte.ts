import { allPages } from '../model/pages'
import { toApiError } from '../model/problem'
import { browserTimeZone } from '../model/time-zone.svelte'
import type { Workspace } from '../model/types'
import type { When } from './times'

export const repeats = ['never', 'daily', 'weekdays', 'weekly', 'monthly'] as const
/** One of `repeats`, or a rule such as `weekly;interval=2`. */
export type Repeat = string

/** A scheduled message or a reminder, as the server lists it. */
export interface Item {
  readonly id: string
  readonly kind: 'message' | 'reminder'
  /** Absent for a personal reminder. */
  readonly channel_id?: string
  readonly thread_root?: string
  readonly text: string
  readonly link?: string
  readonly at: string
  readonly local_time: string
  readonly time_zone: string
  readonly repeat: Repeat
  readonly state: 'pending' | 'sending' | 'failed'
  readonly reason?: string
}

export interface NewItem extends Pick<Item, 'kind' | 'channel_id' | 'thread_root'> {
  readonly text?: string
  readonly repeat?: Repeat
  readonly broadcast?: boolean
  readonly about?: { channel_id: string; message_id: string; origin: string }
}

const path = '/api/v1/scheduled'

/** Counts this tab's changes, so that an open list reloads. */
export const changes = $state({ count: 0 })

/** The idempotency key of each request that is running or may have been applied. */
// eslint-disable-next-line svelte/prefer-svelte-reactivity -- nothing renders them
const keys = new Map<string, string>()

/** Returns the zone in which the user enters times. */
export function timeZoneOf(workspace: Workspace): string {
  return workspace.me.timeZone || browserTimeZone()
}

/** Stores the browser's zone in a profile that has none, because the server reads times in the profile's zone. */
export async function ensureTimeZone(workspace: Workspace): Promise<void> {
  if (!workspace.me.timeZone) await workspace.account.updateProfile({ timeZone: browserTimeZone() })
}

export async function create(workspace: Workspace, item: NewItem & When): Promise<Item> {
  const request = JSON.stringify([workspace.id, item])
  const client_msg_id = keys.get(request) ?? crypto.getRandomValues(new Uint32Array(4)).join('-')
  keys.set(request, client_msg_id)
  try {
    await ensureTimeZone(workspace)
    const created = await workspace.api.post<Item>(path, { ...item, client_msg_id })
    keys.delete(request)
    changes.count++
    return created
  } catch (err) {
    if (!toApiError(err).retryable) keys.delete(request)
    throw err
  }
}

export async function list(workspace: Workspace, kind?: Item['kind']): Promise<Item[]> {
  return (await allPages<{ items: Item[] }>(workspace.api, path, { kind })).flatMap(({ items }) => items)
}

/** Returns the time until the next item has probably been sent. The list has no events, so it must reload then. */
export function reloadDelay(items: readonly Item[]): number {
  const next = items.find(({ state }) => state !== 'failed')
  return next ? Math.max(Date.parse(next.at) - Date.now(), 0) + 2_000 : Infinity
}

export async function sendNow(workspace: Workspace, id: string): Promise<void> {
  await workspace.api.call('POST', `${path}/${id}/send`).finally(() => changes.count++)
}

export async function update(
  workspace: Workspace,
  id: string,
  body: { text?: string; local_time?: string; repeat?: Repeat },
): Promise<void> {
  await workspace.api.call('PATCH', `${path}/${id}`, { body }).finally(() => changes.count++)
}

export async function cancel(workspace: Workspace, id: string): Promise<void> {
  await workspace.api.call('DELETE', `${path}/${id}`).finally(() => changes.count++)
}
