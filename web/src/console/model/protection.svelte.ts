import { listAll } from '../api/client'
import type { CellBackup, GetHealthResponse, ListNodesResponse, WorkspaceBackup } from '../api/types'
import { Poller } from './poller.svelte'

/** The leader queries every cell for these reports, so they are polled slowly and apart from the topology. */
export const reportIntervalMs = 20_000

export const health = new Poller<GetHealthResponse>((rpc) => rpc('GetHealth', {}), reportIntervalMs)

/** The machines of a `parley serve` cluster. Unlike the health report, they are known without a leader. */
export const machines = new Poller<ListNodesResponse>((rpc) => rpc('ListNodes', {}), 3000)

/** The backup status by cell ID. */
export const cellBackups = new Poller<Record<string, CellBackup>>(async (rpc) => {
  const r = await rpc('GetBackupStatus', { pageSize: 1 })
  return Object.fromEntries((r.cells ?? []).map((b) => [b.cell ?? '', b]))
}, reportIntervalMs)

/** The backup status by workspace ID. */
export const workspaceBackups = new Poller<Record<string, WorkspaceBackup>>(async (rpc) => {
  const rows = await listAll(async (pageToken) => {
    const r = await rpc('GetBackupStatus', { pageSize: 1000, pageToken })
    return [r.workspaces, r.nextPageToken]
  })
  return Object.fromEntries(rows.map((b) => [b.workspace ?? '', b]))
}, reportIntervalMs)
