import type { Workspace } from '../api/types'
import { isCellDown, type Report } from './report'

/** Why the users of a workspace cannot work as usual. */
export type Impairment =
  { kind: 'unserved'; reason: string } | { kind: 'cellDown' } | { kind: 'locked' } | { kind: 'waiting'; waitMs: number }

/** Returns what impairs an active workspace, worst first. */
export function impairmentsOf(w: Workspace, r: Report): Impairment[] {
  if (w.state !== 'active') return []
  const out: Impairment[] = []
  const reason = whyUnserved(w, r)
  const waiting = r.health?.waiting?.find((o) => o.id === w.id)
  if (reason !== undefined) out.push({ kind: 'unserved', reason })
  if (r.missing && isCellDown(r, w.cell)) out.push({ kind: 'cellDown' })
  if (w.locked || r.health?.locked?.includes(w.id ?? '')) out.push({ kind: 'locked' })
  if (waiting && reason === undefined) out.push({ kind: 'waiting', waitMs: Number(waiting.waitUs ?? 0) / 1000 })
  return out
}

function whyUnserved(w: Workspace, { health }: Report): string | undefined {
  const listed = health?.unserved ?? []
  const entry = listed.find((u) => u.id === w.id)
  if (entry) return entry.reason ?? ''
  if (listed.length >= (health?.unservedCount ?? 0)) return undefined
  // The report names only the first 1,000, but it also says which cells serve nothing.
  const cell = health?.cells?.find((c) => c.id === w.cell)
  return cell?.unserved && cell.unserved === cell.workspaces ? (cell.reason ?? '') : undefined
}

/** Returns the cells whose machines are down and that have workspaces, for use while there is no health report. */
export const downCellsOf = (r: Report) =>
  r.missing ? r.cells.filter((c) => Number(c.workspaces ?? 0) > 0 && isCellDown(r, c.id)) : []
