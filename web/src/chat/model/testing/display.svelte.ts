import { flushSync } from 'svelte'

/** Tracks an expression as a component does. `value` changes only if the model notifies its readers. */
export function display<V>(read: () => V): { value?: V; remove: () => void } {
  const view: { value?: V; remove: () => void } = {
    remove: $effect.root(() => {
      const value = $derived.by(read)
      $effect(() => void (view.value = value))
    }),
  }
  flushSync()
  return view
}
