const longPressMs = 500

/**
 * Returns an attachment that calls `open` on a right-click, the menu key, Shift+F10 or a long press inside an element
 * that matches `selector`. iOS sends no contextmenu event, so it times long presses itself.
 */
export function contextMenu(selector: string, open: (element: HTMLElement) => void) {
  return (root: HTMLElement) => {
    const stop = new AbortController()
    const options = { signal: stop.signal, capture: true }
    let timer: ReturnType<typeof setTimeout> | undefined
    let longPressed = false
    const cancel = () => clearTimeout(timer)
    const trigger = (event: Event) => {
      const element = (event.target as Element).closest<HTMLElement>(selector)
      if (!element) return
      event.preventDefault()
      open(element)
    }
    const listeners = {
      contextmenu: trigger,
      keydown(event: KeyboardEvent) {
        longPressed = false
        if (event.key === 'F10' && event.shiftKey) trigger(event)
      },
      pointerdown(event: PointerEvent) {
        cancel()
        longPressed = false
        if (event.pointerType === 'mouse') return
        timer = setTimeout(() => {
          longPressed = true
          trigger(event)
        }, longPressMs)
      },
      pointerup: cancel,
      // The browser cancels the pointer when the list starts to scroll.
      pointercancel: cancel,
      // Releasing a long press must not also click the row.
      touchend: (event: Event) => longPressed && event.cancelable && event.preventDefault(),
    }
    for (const [type, listener] of Object.entries(listeners))
      root.addEventListener(type, listener as EventListener, options)
    return () => {
      cancel()
      stop.abort()
    }
  }
}
