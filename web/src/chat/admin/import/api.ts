import { sleep } from '../../model/api'
import { translatedError } from '../../model/problem'
import type { HttpClient } from '../../model/types'
import type { WireUser } from '../../model/wire'

export interface ImportOptions {
  /** Maps a Slack ID to a user ID or to `new`. */
  users: Record<string, string>
  slack_workspace: string
  /** The team of a Mattermost export. */
  team?: string
  allow_partial: boolean
  download_files: boolean
  slack_token: string
  skip_failed_files: boolean
}

export interface ImportProgress {
  messages: number
  total_messages: number
  files: number
  total_files: number
}

export interface Match {
  slack_id: string
  slack_name: string
  display_name?: string
  email?: string
  /** The name of the account that gets this user's messages. */
  name: string
  outcome: 'found' | 'joined' | 'added'
  /** Other members with the same address or name. */
  candidates?: WireUser[]
  /** Whether the import needs a decision about this user. */
  blocking?: boolean
}

export interface Report {
  /** The chat system that wrote the export. */
  product: string
  channels: {
    channel: string
    from: string
    messages: number
    added: number
    members: number
    direct?: boolean
    replaces?: string
  }[]
  people: Match[]
  notes: {
    kind: string
    left_out: boolean
    what: string
    count: number
    file: string
    line: number
    example: string
    names?: string[]
  }[]
  linked_files: number
  partial?: boolean
}

/** The result of a request: a report, or the workspaces of an Enterprise Grid export or the Mattermost teams to choose from. */
export interface Outcome {
  report?: Report
  slack_workspaces?: string[]
  teams?: { name: string; display_name?: string }[]
}

interface Line extends Outcome {
  progress?: ImportProgress
  problem?: { kind: string; detail: string; field?: string }
}

/** The server sends its progress twice a second. */
const stallTimeoutMs = 30_000
/** The delays before an interrupted import is resumed. Together they outlast a failover. */
const retryDelaysMs = [1_000, 5_000, 20_000]

/** Runs an import or a dry run, and resumes it after transient errors. */
export async function runImport(
  api: HttpClient,
  body: ImportOptions & { file_id: string; dry_run: boolean },
  onProgress: (progress: ImportProgress) => void,
  signal: AbortSignal,
): Promise<Outcome> {
  for (let failures = 0; ; failures++) {
    let last: Line = {}
    const onLine = (line: unknown) => {
      last = line as Line
      if (last.progress) onProgress(last.progress)
    }
    await api.post('/api/v1/admin/imports/slack', body, { onLine, signal, timeoutMs: stallTimeoutMs })
    if (last.report ?? last.slack_workspaces ?? last.teams) return last
    const { kind, detail, field } = last.problem ?? { kind: 'offline', detail: 'the connection was lost' }
    const problem = translatedError(kind, detail, field)
    const delay = retryDelaysMs[failures]
    if (!problem.retryable || kind === 'full' || delay === undefined) throw problem
    await sleep(delay)
  }
}
