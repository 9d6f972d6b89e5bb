import type { Tabs } from './workspace.svelte'

/** Opens a broadcast channel and a lock shared by the tabs that show the same workspace. */
export function openTabs(name: string, listener: (message: string) => void): Tabs {
  const channel = typeof BroadcastChannel === 'undefined' ? undefined : new BroadcastChannel(name)
  if (channel) channel.onmessage = (e: MessageEvent) => listener(String(e.data))
  return {
    broadcast: (message) => channel?.postMessage(message),
    // Web Locks are unavailable on remote plain-HTTP origins. Idempotency keys still prevent duplicate messages.
    lock: async (work) => {
      if (typeof navigator !== 'undefined' && 'locks' in navigator) await navigator.locks.request(name, work)
      else await work()
    },
    close: () => channel?.close(),
  }
}
