import { filePath } from '../../model/paths'
import { toApiError } from '../../model/problem'
import type { Workspace } from '../../model/types'
import { runImport, type ImportOptions, type ImportProgress, type Outcome, type Report } from './api'

const defaults = (): ImportOptions => ({
  users: {},
  slack_workspace: '',
  allow_partial: false,
  download_files: true,
  slack_token: '',
  skip_failed_files: false,
})

/** What a reloaded page needs to resume an import. */
interface Saved {
  file: { id: string; name: string }
  options: ImportOptions
  teams?: Outcome['teams']
}

/** One import, from the upload to its report. It continues while the user looks at other pages. */
export class ImportJob {
  activity = $state<'uploading' | 'checking' | 'importing'>()
  file = $state.raw<Saved['file']>()
  options = $state(defaults())
  transfer = $state({ id: '', sent: 0, size: 0 })
  progress = $state.raw<ImportProgress>()
  /** The workspaces of an Enterprise Grid export. */
  workspaces = $state.raw<string[]>()
  teams = $state.raw<Outcome['teams']>()
  plan = $state.raw<Report>()
  result = $state.raw<Report>()
  problem = $state('')
  #controller = new AbortController()
  readonly #key: string

  constructor(readonly workspace: Workspace) {
    this.#key = `import:${workspace.id}`
    try {
      const saved = JSON.parse(localStorage.getItem(this.#key) ?? 'null') as Saved | null
      if (saved) [this.file, this.options, this.teams] = [saved.file, saved.options, saved.teams]
    } catch {
      // Without storage, the owner uploads the export again.
    }
  }

  async upload(file: File): Promise<void> {
    this.transfer = { id: '', sent: 0, size: file.size }
    await this.#run('uploading', async (signal) => {
      const { id, name } = await this.workspace.upload(file, this.transfer, signal)
      this.file = { id, name }
    })
    if (this.file) await this.check()
    else this.#discard(this.transfer.id)
  }

  /** Fetches the plan for the current options. */
  check(): Promise<void> {
    return this.#run('checking', async (signal) => {
      const { report, slack_workspaces, teams } = await this.#request(true, signal)
      this.plan = report
      this.workspaces = slack_workspaces ?? this.workspaces
      this.teams = teams ?? this.teams
    })
  }

  /** Fetches the plan for a Mattermost team. The plan of another team must not stay on the page meanwhile. */
  chooseTeam(name: string): Promise<void> {
    this.options.team = name
    this.plan = undefined
    return this.check()
  }

  start(): Promise<void> {
    return this.#run('importing', async (signal) => {
      const { report } = await this.#request(false, signal)
      this.reset()
      this.result = report
    })
  }

  stop(): void {
    this.#controller.abort()
  }

  /** Forgets the export and deletes it from the server, because it contains private messages. */
  reset(): void {
    this.#discard(this.file?.id)
    this.file = this.plan = this.result = this.workspaces = this.teams = undefined
    this.options = defaults()
    this.problem = ''
    this.#save()
  }

  #request(dryRun: boolean, signal: AbortSignal) {
    this.#save()
    const body = { ...this.options, file_id: this.file?.id ?? '', dry_run: dryRun }
    return runImport(this.workspace.api, body, (progress) => (this.progress = progress), signal)
  }

  async #run(activity: ImportJob['activity'], work: (signal: AbortSignal) => Promise<void>): Promise<void> {
    if (this.activity) return
    const { signal } = (this.#controller = new AbortController())
    ;[this.activity, this.progress, this.problem] = [activity, undefined, '']
    const warn = (event: Event) => event.preventDefault()
    addEventListener('beforeunload', warn)
    try {
      await work(signal)
    } catch (err) {
      if (!signal.aborted) this.problem = toApiError(err).message
    } finally {
      removeEventListener('beforeunload', warn)
      this.activity = undefined
    }
  }

  #discard(id?: string): void {
    // If this fails, the server deletes the file within a day.
    if (id) void this.workspace.api.call('DELETE', filePath(id)).catch(() => undefined)
  }

  #save(): void {
    const saved = { file: this.file, teams: this.teams, options: { ...this.options, slack_token: '' } }
    try {
      if (this.file) localStorage.setItem(this.#key, JSON.stringify(saved))
      else localStorage.removeItem(this.#key)
    } catch {
      // Storage is full or blocked.
    }
  }
}

const jobs = new WeakMap<Workspace, ImportJob>()

export function importJobOf(workspace: Workspace): ImportJob {
  const job = jobs.get(workspace) ?? new ImportJob(workspace)
  jobs.set(workspace, job)
  return job
}
