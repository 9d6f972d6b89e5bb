/** Reports whether an element is in the viewport, and again whenever that changes. Returns a function that stops it. */
export function watchVisibility(element: Element, onchange: (visible: boolean) => void): () => void {
  const observer = new IntersectionObserver((entries) => {
    for (const { isIntersecting } of entries) onchange(isIntersecting)
  })
  observer.observe(element)
  return () => observer.disconnect()
}
