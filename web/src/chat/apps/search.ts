/** Finds and names the options of menus. */
import { channelLabel } from '../channels'
import { sleep } from '../model/api'
import { fold } from '../model/spans'
import type { ChannelInfo, User, Workspace } from '../model/types'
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
  if (control.from === 'static') return control.options.filter(({ text }) => fold(text).includes(fold(query)))
  if (control.from === 'external') {
    await sleep(debounceMs)
    return signal.aborted ? [] : form.suggest(control, query, signal)
  }
  const name = query.replace(/^[@#]/, '')
  const offers = (kind: string) => control.include.length === 0 || control.include.includes(kind)
  const [channels, users] = await Promise.all([
    control.from === 'users' ? [] : findChannels(workspace, name),
    // A user stands for the direct conversation with that user.
    offers('im') ? findUsers(workspace, name) : [],
  ])
  const found = [...channels.filter((c) => offers(kindOf(c))), ...users.filter((u) => !(u.bot && control.excludeBots))]
  return [...new Set(found.map(({ id }) => id))].slice(0, optionsMax).map(bare)
}

async function findUsers(workspace: Workspace, query: string): Promise<readonly User[]> {
  return (await workspace.users({ query })).items.filter((user) => !user.inactive)
}

/** Returns the matching channels and group conversations, starting with the user's own. */
async function findChannels(workspace: Workspace, query: string): Promise<ChannelInfo[]> {
  const browsed = workspace.me.guest ? [] : (await workspace.browse({ query })).items
  const groups = workspace.directs.filter(({ users }) => users.length > 1)
  return [...workspace.channels, ...browsed, ...groups].filter((c) => !c.archived && fold(c.name).includes(fold(query)))
}

/** Returns Slack's name for the kind of a conversation. */
function kindOf(c: ChannelInfo): string {
  if (c.direct) return 'mpim'
  return c.private ? 'private' : 'public'
}

export function optionText(workspace: Workspace, { from }: ControlOf<'select'>, { text, value }: Option): string {
  if (from === 'static' || from === 'external') return text || value
  // In Slack's form, the ID of a direct conversation starts with D.
  const isUser = from === 'users' || value.startsWith('U')
  return (
    (isUser ? workspace.user(value).label : channelLabel(workspace.channel(value.replace(/^D/, 'C')))) || text || value
  )
}
