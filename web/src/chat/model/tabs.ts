/** Messaging and locking between the tabs of one browser. */
export interface Tabs {
  broadcast(message: string): void
  /** Runs work under a lock that all tabs share. Each key has its own lock. */
  lock(work: () => Promise<void>, key?: string): Promise<void>
  close(): void
}

/** Opens a broadcast channel and a lock shared by the tabs that show the same workspace. */
export function openTabs(name: string, listener: (message: string) => void): Tabs {
  const channel = typeof BroadcastChannel === 'undefined' ? undefined : new BroadcastChannel(name)
  if (channel) channel.onmessage = (e: MessageEvent) => listener(String(e.data))
  return {
    broadcast: (message) => channel?.postMessage(message),
    // Web Locks are unavailable on remote plain-HTTP origins. Idempotency keys still prevent duplicate messages.
    lock: async (work, key = '') => {
      if (typeof navigator !== 'undefined' && 'locks' in navigator) await navigator.locks.request(name + key, work)
      else await work()
    },
    close: () => channel?.close(),
  }
}
