const positions = new Map<string, number>()
const positionsMax = 100
/** How long a list may take to load the content that its position needs. */
const restoreTimeoutMs = 5_000

/** Returns an attachment that gives an element the scroll position that the last one with the same key had. */
export function keepScroll(key: string) {
  return (element: HTMLElement) => {
    const wanted = positions.get(key) ?? 0
    const content = new MutationObserver(restore)
    const size = new ResizeObserver(restore)
    const stop = new AbortController()
    let restoring = true
    const finish = () => {
      restoring = false
      content.disconnect()
      size.disconnect()
    }
    function restore() {
      element.scrollTop = wanted
      if (element.scrollTop >= wanted - 1) finish()
    }
    function remember() {
      if (restoring) return
      positions.delete(key)
      positions.set(key, element.scrollTop)
      if (positions.size > positionsMax) positions.delete(positions.keys().next().value ?? '')
    }
    content.observe(element, { childList: true, subtree: true })
    size.observe(element)
    restore()
    const timer = setTimeout(finish, restoreTimeoutMs)
    const options = { signal: stop.signal, passive: true }
    for (const type of ['wheel', 'pointerdown', 'keydown']) element.addEventListener(type, finish, options)
    element.addEventListener('scroll', remember, options)
    return () => {
      finish()
      clearTimeout(timer)
      stop.abort()
    }
  }
}
