/* eslint-disable svelte/prefer-svelte-reactivity -- the maps are not displayed */
import { SvelteSet } from 'svelte/reactivity'
import { idempotencyKey } from '../model/api'
import { toApiError } from '../model/problem'
import type { HttpClient, Workspace } from '../model/types'
import { clientId } from './client-id'
import type { Confirmation } from './controls'
import { Form } from './form.svelte'
import type { ControlContainer, InteractionRequest, InteractionResult, ModalStack, View } from './wire'

/** The number of forms that keep their state. Only those of messages are evicted. */
const formsMax = 300
/** The number of failed requests whose idempotency keys are kept. */
const keysMax = 50

const appPath = (appId: string) => `/api/v1/apps/${encodeURIComponent(appId)}`

/** Sends the user's interactions to apps, and holds the modals and the values of controls for one workspace. */
export class Interactions {
  /** The question that the user is being asked. */
  confirming = $state.raw<{ confirmation: Confirmation; answer(confirmed: boolean): void }>()
  /** The app whose conversation is about to open on its Home tab. */
  openingHome = ''

  #stack = $state.raw<ModalStack>({ version: 0, views: [] })
  /** The views that the user has closed and that the server may still have. */
  readonly #closed = new SvelteSet<string>()
  /** The number of requests to close a view that are in progress. */
  #closing = 0
  readonly #forms = new Map<string, Form>()
  /** The idempotency keys of the requests that may have been applied, by request. */
  readonly #unconfirmedKeys = new Map<string, Record<string, string>>()

  constructor(readonly api: Pick<HttpClient, 'get' | 'post'>) {}

  /** The modals that this tab shows. The last one is on top. */
  get modals(): readonly View[] {
    const { client_id, views } = this.#stack
    if (!views || (client_id && client_id !== clientId())) return []
    const closed = views.findIndex(({ id }) => this.#closed.has(id))
    return closed < 0 ? views : views.slice(0, closed)
  }

  /** Returns the state of the controls in a message or view. */
  form(appId: string, container: ControlContainer): Form {
    const key = container.view_id ?? container.ephemeral_id ?? container.message_id ?? ''
    const form = this.#forms.get(key) ?? new Form(this, appId, container)
    this.#forms.delete(key)
    this.#forms.set(key, form)
    for (const [oldest, { container }] of this.#forms) {
      if (this.#forms.size <= formsMax) break
      if (!container.view_id) this.#forms.delete(oldest)
    }
    return form
  }

  /** Sends an interaction. If its outcome is unknown, sending it again does not repeat it for the app. */
  async send(appId: string, request: InteractionRequest, signal?: AbortSignal): Promise<InteractionResult> {
    const id = JSON.stringify([appId, request])
    const headers = this.#unconfirmedKeys.get(id) ?? idempotencyKey()
    this.#unconfirmedKeys.delete(id)
    try {
      const body = { ...request, client_id: clientId() }
      const result = await this.api.post<InteractionResult>(`${appPath(appId)}/interactions`, body, { headers, signal })
      if (result.modals && result.modals.version > this.#stack.version) this.#setStack(result.modals)
      return result
    } catch (err) {
      const { retryable, kind } = toApiError(err)
      if (retryable && request.type !== 'block_suggestion') this.#unconfirmedKeys.set(id, headers)
      if (this.#unconfirmedKeys.size > keysMax) this.#unconfirmedKeys.delete([...this.#unconfirmedKeys.keys()][0] ?? '')
      // No event reports that a modal has expired.
      if (kind === 'not_found' && request.type === 'view_submission') void this.loadModals()
      throw err
    }
  }

  confirm(confirmation: Confirmation): Promise<boolean> {
    this.confirming?.answer(false)
    return new Promise((resolve) => {
      const answer = (confirmed: boolean) => {
        this.confirming = undefined
        resolve(confirmed)
      }
      this.confirming = { confirmation, answer }
    })
  }

  /** Reads the modals. If that fails, the tab keeps the ones it has until the next event or reconnect. */
  async loadModals(): Promise<void> {
    const before = this.#stack
    const stack = await this.api.get<ModalStack>('/api/v1/modals').catch(() => undefined)
    if (!stack) return
    // Of concurrent responses, the higher version wins. Otherwise a lower one means that the modals have expired.
    if (stack.version > this.#stack.version || before === this.#stack) this.#setStack(stack)
    const unclosed = this.#stack.views?.find(({ id }) => this.#closed.has(id))
    if (unclosed && !this.#closing) await this.close(unclosed)
  }

  /** Hides a modal and those above it immediately. If the server is unreachable, `loadModals` tells it later. */
  async close(view: View): Promise<void> {
    this.#closed.add(view.id)
    this.#closing++
    await this.send(view.app_id, { type: 'view_closed', view_id: view.id }).catch(() => undefined)
    this.#closing--
  }

  #setStack(stack: ModalStack): void {
    for (const { id } of this.#stack.views ?? []) {
      if (stack.views?.some((view) => view.id === id)) continue
      this.#forms.delete(id)
      this.#closed.delete(id)
    }
    this.#stack = stack
  }

  /** Returns the Home tab that an app has published for the user. */
  async home(appId: string): Promise<View | undefined> {
    return (await this.api.get<{ view?: View }>(`${appPath(appId)}/home`)).view
  }
}

const instances = new WeakMap<Workspace, Interactions>()

export function interactionsOf(workspace: Workspace): Interactions {
  const interactions = instances.get(workspace) ?? new Interactions(workspace.api)
  instances.set(workspace, interactions)
  return interactions
}
