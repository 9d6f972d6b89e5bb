export interface Toast {
  readonly id: number
  readonly text: string
  readonly bad: boolean
  readonly action?: { readonly label: string; readonly run: () => void }
}

const maxVisible = 3
const durationMs = 6_000

let next = 0
let shown = $state.raw<readonly Toast[]>([])

export const toasts = {
  get shown() {
    return shown
  },
  dismiss(id: number) {
    shown = shown.filter((toast) => toast.id !== id)
  },
}

/** Shows a toast for a few seconds. An error toast stays until it is dismissed or displaced by newer toasts. */
export function toast(text: string, options: { bad?: boolean; action?: Toast['action'] } = {}) {
  const id = next++
  shown = [...shown.slice(1 - maxVisible), { id, text, bad: options.bad ?? false, action: options.action }]
  if (!options.bad) setTimeout(() => toasts.dismiss(id), durationMs)
}

/** Shows an error toast if the promise rejects. Use it for promises that are not awaited. */
export function toastOnError(promise: Promise<unknown>) {
  promise.catch((problem: unknown) =>
    toast(problem instanceof Error ? problem.message : String(problem), { bad: true }),
  )
}
