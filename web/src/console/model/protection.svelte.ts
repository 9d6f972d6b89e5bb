import { listAll } from '../api/client'
import type { CellBackup, WorkspaceBackup } from '../api/types'
import { Poller } from './poller.svelte'

/** The leader queries every cell for these reports, so they are polled slowly and apart from the topology. */
export const reportIntervalMs = 20_000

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
