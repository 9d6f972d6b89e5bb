const timeoutMs = 10_000

/** Whether the server has another version of the client than this page. */
export const version = $state({ outdated: false })

/** Compares the page's script with the server's list of files. An unreachable server changes nothing. */
export async function checkVersion(): Promise<void> {
  const script = document.querySelector('script[type=module]')?.getAttribute('src') ?? ''
  if (!script.startsWith('/assets/')) return
  try {
    const response = await fetch('/precache.json', { cache: 'no-cache', signal: AbortSignal.timeout(timeoutMs) })
    const files: unknown = await response.json()
    if (Array.isArray(files)) version.outdated = !files.includes(script)
  } catch {
    // The next connection checks again.
  }
}
