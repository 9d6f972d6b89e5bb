/** Returns a click handler that opens a card, unless the click was on one of its controls or selected text. */
export function onCardClick(open: () => void): (event: MouseEvent) => void {
  const controls = 'a, button, input, select, label, audio, video, dialog, [popover], .editor, .composer'
  return (event) => {
    // A control may have left the page by now.
    const onControl = event.composedPath().some((part) => part instanceof Element && part.matches(controls))
    if (!onControl && getSelection()?.isCollapsed !== false) open()
  }
}
