import type { Cell, EtcdStatus, Evacuation, HealthVerdict, Node } from '../api/types'
import type { Strings } from '../strings/en'
import { isCellDown, type Report } from './report'

export interface HealthBadge {
  text: string
  tone: 'plain' | 'good' | 'warn' | 'bad' | 'busy'
}

const tones: Record<string, HealthBadge['tone']> = {
  healthy: 'good',
  up: 'good',
  degraded: 'warn',
  down: 'bad',
  lost: 'bad',
  unreachable: 'bad',
  unavailable: 'bad',
  joining: 'busy',
  stopping: 'busy',
}

/** Returns the translation of an API value, or the value itself if it comes from a later release. */
export const nameOf = (names: Record<string, string>, value = '') => names[value] ?? value

export function healthBadge(state: string | undefined, cause: string | undefined, t: Strings): HealthBadge {
  const text = nameOf(t.health.states, state || 'unknown')
  return { text: cause ? `${text}: ${nameOf(t.health.causes, cause)}` : text, tone: tones[state ?? ''] ?? 'plain' }
}

export const needsAttention = (v: HealthVerdict) => v.state !== 'healthy' || !!v.evacuation

/** Describes an evacuation by the copies that have yet to leave. */
export const evacuationBadge = (left: Pick<Evacuation, 'primaries' | 'standbys'>, t: Strings): HealthBadge => ({
  text: left.primaries || left.standbys ? t.evacuation.evacuating : t.evacuation.evacuated,
  tone: 'busy',
})

/** Returns the verdicts of the machines or processes that run a cell. */
export const cellVerdicts = (r: Report, cell: string | undefined) =>
  (r.health?.verdicts ?? []).filter((v) => v.cell === cell)

/**
 * Describes a machine by its verdict. The survey counts instead if it knows more: while the verdict is not kept up to
 * date, and for a machine that is joining, is stopping or has only just stopped responding.
 */
export function machineBadge(n: Node, r: Report, t: Strings): HealthBadge {
  if (r.missing?.reason === 'unreachable') return healthBadge('unknown', '', t)
  const agrees = n.health === 'up' || (n.health === 'down' && n.verdict !== 'healthy')
  return n.verdict && agrees && !r.missing ? healthBadge(n.verdict, n.cause, t) : healthBadge(n.health, '', t)
}

export function cellBadge(c: Cell, r: Report, t: Strings): HealthBadge {
  if (c.storeFault) return healthBadge('lost', '', t)
  if (r.missing && isCellDown(r, c.id)) return healthBadge('unreachable', '', t)
  const state = r.health?.cells?.find((h) => h.id === c.id)?.health
  const degraded = cellVerdicts(r, c.id).find((v) => v.state === 'degraded')
  return degraded && (state === 'healthy' || state === 'degraded')
    ? healthBadge('degraded', degraded.cause, t)
    : healthBadge(state, '', t)
}

export function etcdBadge(etcd: EtcdStatus | undefined, t: Strings): HealthBadge {
  const state = etcd && (!etcd.hasQuorum ? 'unavailable' : etcd.problems?.length ? 'degraded' : 'healthy')
  return healthBadge(state, '', t)
}
