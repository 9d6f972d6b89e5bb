const pad = (n: number, length = 2) => String(n).padStart(length, '0')

/** Converts Unix seconds to the value of a `datetime-local` input. */
export function toLocalInput(seconds: string): string {
  const d = new Date(parseInt(seconds) * 1000)
  if (Number.isNaN(d.getTime())) return ''
  const date = `${pad(d.getFullYear(), 4)}-${pad(d.getMonth() + 1)}-${pad(d.getDate())}`
  return `${date}T${pad(d.getHours())}:${pad(d.getMinutes())}`
}

export function fromLocalInput(value: string): string {
  return String(Math.floor(new Date(value).getTime() / 1000))
}
