/** Keeps the browser from replacing the page with a dropped file. Only a `DropTarget` accepts files. */
export function guardFileDrop(event: DragEvent): void {
  if (!event.dataTransfer?.types.includes('Files')) return
  event.preventDefault()
  if (event.type === 'dragover') event.dataTransfer.dropEffect = 'none'
}
