const sideMax = 800

/** Converts an image that the server cannot decode, such as HEIC or AVIF, to PNG. It returns the original on failure. */
export async function toPng(image: File): Promise<File> {
  try {
    const bitmap = await createImageBitmap(image)
    const scale = Math.min(1, sideMax / Math.max(bitmap.width, bitmap.height))
    const canvas = new OffscreenCanvas(Math.ceil(bitmap.width * scale), Math.ceil(bitmap.height * scale))
    const context = canvas.getContext('2d')
    if (!context) return image
    context.imageSmoothingQuality = 'high'
    context.drawImage(bitmap, 0, 0, canvas.width, canvas.height)
    return new File([await canvas.convertToBlob()], `${image.name}.png`)
  } catch {
    return image // the server's error names its format
  }
}
