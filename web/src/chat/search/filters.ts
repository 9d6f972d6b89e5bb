import type { Suggestion } from '../messages/complete'
import type { Workspace } from '../model/types'

export interface Filter {
  start: number
  /** The filter's name with its colon, and with @ if its value must be a user. */
  name: 'from:' | 'in:' | 'in:@'
  value: string
}

/** Returns the unfinished from: or in: filter at the end of a query. */
export function filterAtEnd(query: string): Filter | undefined {
  const found = /(^|\s)(from:|in:@?)[@#]?(?:["“„]([^"”“]*)|([^\s"]*))$/i.exec(query)
  if (!found) return undefined
  const [, space = '', name = '', quoted, plain = ''] = found
  return { start: found.index + space.length, name: name.toLowerCase() as Filter['name'], value: quoted ?? plain }
}

/** Returns completions of a filter. */
export async function suggestFilters(workspace: Workspace, { name, value }: Filter): Promise<Suggestion[]> {
  const { users, channels } = await workspace.find(value, { kinds: [name === 'in:' ? 'channel' : 'person'], limit: 6 })
  const completion = (id: string) => ({ id, insert: id })
  return [
    ...users.map((u) => ({ ...completion(name + u.name), label: u.label, about: u.name, userId: u.id })),
    ...channels.filter((c) => !c.direct).map((c) => ({ ...completion(`in:#${c.name}`), label: `#${c.name}` })),
  ]
}
