import type { CellBackup, Peer } from '../api/types'
import type { Strings } from '../strings/en'
import type { Formats } from './format'
import type { Report } from './report'
import { serverText } from './server-text'

/** A problem or a warning. Backticks in its text enclose commands. */
export interface Finding {
  text: string
  /** Set for a text from the control plane, which is still in English. */
  fromServer?: true
}

const fromServer = (text: string): Finding => ({ text, fromServer: true })

/**
 * Returns the problems for which `parley status` fails. Like that command (app/internal/status), it adds those of the
 * control nodes and the backups, which the health report lacks.
 */
export function problemsOf(r: Report, t: Strings, f: Formats): Finding[] {
  if (r.missing?.reason === 'unreachable') return []
  const own = (texts: string[]) => texts.map((text) => ({ text }))
  return [
    ...own(r.missing?.reason === 'noLeader' ? [t.findings.noLeader] : []),
    ...own(r.missing?.reason === 'failed' ? [t.findings.notChecked(r.missing.error)] : []),
    ...(r.health?.problems ?? []).map(fromServer),
    ...own(peerProblems(r.peers, t)),
    ...own(backupProblems(r.backups, t, f)),
  ]
}

export const warningsOf = (r: Report): Finding[] => (r.health?.warnings ?? []).map(fromServer)

function peerProblems(peers: Peer[], t: Strings): string[] {
  const unhealthy = peers.flatMap((p) => {
    const name = p.machine || p.id
    if (p.health && p.health !== 'well')
      return [`${name} (${t.control.healths[p.health as keyof typeof t.control.healths] ?? p.health})`]
    return p.voter || p.machine ? [] : [`${name} (${t.control.noVote})`]
  })
  return unhealthy.length ? [t.findings.controlNodes(unhealthy.join(', '))] : []
}

function backupProblems(backups: CellBackup[], t: Strings, f: Formats): string[] {
  const backedUp = backups.find((b) => b.destination)
  return backups.flatMap(({ cell = '', state, error, lagUs, workspaces }) => {
    if (state === 'late' || state === 'failing')
      return [
        error
          ? t.findings.backupFailing(cell, serverText(error, t))
          : t.findings.backupLate(cell, f.time(Number(lagUs ?? 0) / 1000)),
      ]
    if (state !== 'off' || !Number(workspaces ?? 0)) return []
    if (error) return [t.findings.backupFailing(cell, serverText(error, t))]
    return backedUp ? [t.findings.backupOff(cell, backedUp.cell ?? '')] : []
  })
}
