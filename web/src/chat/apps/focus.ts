/**
 * An attachment for a control. If an app's update removes the control while it has the focus, the message or view
 * around it gets the focus, so that a keyboard user continues from there.
 */
export function keepFocusNearby(control: HTMLElement): () => void {
  let ancestors: (HTMLElement | null)[] = []
  const remember = () => (ancestors = ['article, [role=tabpanel], dialog', 'main'].map((s) => control.closest(s)))
  // Some browsers also report the removal as a loss of focus.
  const discard = () => queueMicrotask(() => control.matches(':focus-within') || (ancestors = []))
  control.addEventListener('focusin', remember)
  control.addEventListener('focusout', discard)
  return () => {
    const candidates = ancestors
    setTimeout(() => {
      if (document.activeElement !== document.body) return
      candidates.find((element) => element?.isConnected)?.focus({ preventScroll: true })
    })
  }
}
