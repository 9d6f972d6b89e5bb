import type { Cell, CellBackup, GetHealthResponse, Node, Peer } from '../api/types'

/** What the console knows about the cluster's health now. */
export interface Report {
  /** The leader's health report. It is unset until it has loaded, and while it cannot be refreshed. */
  health?: GetHealthResponse
  /** Why there is no health report: no control node responds, there is no leader, or the request failed. */
  missing?: { reason: 'unreachable' | 'noLeader' } | { reason: 'failed'; error: string }
  peers: Peer[]
  cells: Cell[]
  /** The machines of a `parley serve` cluster, which any control node can survey without a leader. */
  machines: Node[]
  backups: CellBackup[]
}

/** Reports whether all machines of a cell are down. */
export function isCellDown(r: Report, cell: string | undefined) {
  const machines = r.machines.filter((m) => (m.cell || m.name) === cell)
  return machines.length > 0 && machines.every((m) => m.health === 'down')
}
