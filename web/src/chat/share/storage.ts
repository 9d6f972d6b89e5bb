/** Where worker.ts stores the form that another app has shared, until the user chooses a conversation or cancels. */
const cacheName = 'parley-share'
const key = '/share'

/** Reports whether a share opened this page, or is left from before a reload or a sign-in. */
export async function hasShare(): Promise<boolean> {
  return location.search === '?share' || !!(await storedShare())
}

export async function storedShare(): Promise<Response | undefined> {
  return globalThis.caches?.match(key, { cacheName }).catch(() => undefined)
}

export async function deleteShare(): Promise<void> {
  await globalThis.caches?.delete(cacheName).catch(() => undefined)
}
