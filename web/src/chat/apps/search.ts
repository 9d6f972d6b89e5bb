/** Finds and names the options of menus. */
import { channelLabel } from '../channels'
import { sleep } from '../model/api'
import { fold } from '../model/spans'
import type { ChannelInfo, Workspace } from '../model/types'
import { bare, type ControlOf, type Option } from './controls'
import type { Form } from './form.svelte'

const optionsMax = 100
/** An app gets a query only after this pause in typing. */
const debounceMs = 250

/** Returns the options of a menu that match a query. */
export async function findOptions(
  workspace: Workspace,
  form: Form,
  control: ControlOf<'select'>,
  query: string,
  signal: AbortSignal,
): Promise<readonly Option[]> {
  const matches = (text: string) => fold(text).includes(fold(query.replace(/^[@#]/, '')))
  if (control.from === 'static') return control.options.filter(({ text }) => fold(text).includes(fold(query)))
  if (control.from === 'external') {
    await sleep(debounceMs)
    return signal.aborted ? [] : form.suggest(control, query, signal)
  }
  if (control.from === 'users') {
    // Unlike find, this waits for the server however long it takes.
    const { items } = await workspace.directory(query.replace(/^@/, ''))
    return items.slice(0, optionsMax).map(({ id }) => bare(id))
  }
  const browsed = workspace.me.guest ? [] : (await workspace.browse({ query: query.replace(/^#/, '') })).items
  const ids = [...workspace.channels, ...browsed, ...workspace.directs]
    .filter((c) => !c.archived && matches(c.name) && (!control.include.length || control.include.includes(kindOf(c))))
    .map(({ id }) => id)
  return [...new Set(ids)].slice(0, optionsMax).map(bare)
}

/** Returns Slack's name for the kind of a conversation. */
function kindOf(c: ChannelInfo): string {
  if (c.direct) return c.users.length > 1 ? 'mpim' : 'im'
  return c.private ? 'private' : 'public'
}

export function optionText(workspace: Workspace, { from }: ControlOf<'select'>, { text, value }: Option): string {
  if (from === 'static' || from === 'external') return text || value
  const isUser = from === 'users' || value.startsWith('U')
  return (isUser ? workspace.user(value).label : channelLabel(workspace.channel(value))) || text || value
}
