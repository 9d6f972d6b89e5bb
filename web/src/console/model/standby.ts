import type { CellBackup, Workspace, WorkspaceBackup } from '../api/types'
import type { Strings } from '../strings/en'
import type { Formats } from './format'

export type StandbyStatus = keyof Strings['standby']['statuses']
type Tone = 'plain' | 'good' | 'warn' | 'bad' | 'busy'

/** Returns the status of a workspace's standby. The API reports a standby without a complete copy as degraded. */
export function standbyStatus(w: Workspace): StandbyStatus {
  if (!w.standby) return !w.standbyPolicy || w.standbyPolicy === 'none' ? 'none' : 'unplaced'
  if (w.standby.status === 'ready' || w.standby.status === 'joining') return w.standby.status
  return w.standby.seeded ? 'degraded' : 'seeding'
}

/** Reports whether the cluster gives a workspace a standby because no operator has chosen a policy. */
export const hasDefaultStandby = (w: Workspace) => !!w.standbyDefault && standbyStatus(w) !== 'none'

const standbyTones: Record<StandbyStatus, Tone> = {
  none: 'plain',
  unplaced: 'bad',
  seeding: 'busy',
  degraded: 'warn',
  joining: 'busy',
  ready: 'good',
}

export function standbyBadge(status: string | undefined, t: Strings) {
  const known = status as StandbyStatus
  return { text: t.standby.statuses[known] ?? status, tone: standbyTones[known] ?? 'plain' }
}

/** Formats a duration in microseconds, where 0 means unknown. */
export const formatLag = (us: string | undefined, t: Strings, f: Formats) =>
  Number(us ?? 0) ? f.time(Number(us) / 1000) : t.none

/** Describes a backup by its state and the age of the oldest change that it lacks. */
export function backupBadge(b: CellBackup | WorkspaceBackup, t: Strings, f: Formats): { text: string; tone: Tone } {
  const age = Number(b.lagUs ?? 0) ? t.backup.behind(formatLag(b.lagUs, t, f)) : ''
  const withAge = (state: string) => (age ? `${state}, ${age}` : state)
  switch (b.state) {
    case 'ok':
      return { text: age || t.backup.current, tone: 'good' }
    case 'pending':
      return { text: t.backup.pending, tone: 'busy' }
    case 'late':
      return { text: withAge(t.backup.late), tone: 'warn' }
    case 'failing':
      return { text: withAge(t.backup.failing), tone: 'bad' }
    case 'off':
      return { text: t.backup.off, tone: 'warn' }
    default:
      return { text: t.backup.unknown, tone: 'warn' }
  }
}
