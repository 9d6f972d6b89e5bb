import { formatNumber as count } from '../../../ui/language.svelte'

const plural = (n: number, one: string, more: string) => `${count(n)} ${n === 1 ? one : more}`

export interface Totals {
  messages: number
  channels: number
  conversations: number
  newPeople: number
}

const totals = ({ messages, channels, conversations, newPeople }: Totals) =>
  `${plural(messages, 'new message', 'new messages')} in ${plural(channels, 'channel', 'channels')} and ` +
  `${plural(conversations, 'direct conversation', 'direct conversations')}, and ${plural(newPeople, 'new account', 'new accounts')}`

export const en = {
  ownersOnly: 'Only owners can import an export.',
  intro: 'Bring your team’s people, channels, direct messages and files from Slack or Mattermost.',
  steps: [
    'In Slack’s workspace settings, open Import/Export Data and download an export. For Mattermost, create and download a bulk export with mmctl.',
    'Upload the ZIP file here, without unpacking it. Mattermost’s JSONL file also works, but has no attachments.',
    'Review the plan. Nothing changes until you start the import.',
  ],
  chooseFile: 'Upload export',
  tooLarge: 'If the export exceeds the file size limit, ask the server’s operator to import it.',
  keepOpen: 'Keep this tab open. You can use the chat meanwhile, and resume the import if it is interrupted.',
  progress: 'Import progress',
  uploading: (sent: string, size: string) => `Uploaded ${sent} of ${size}.`,
  reading: 'Reading the export…',
  messagesDone: (n: number, total: number) => `Imported ${count(n)} of ${plural(total, 'message', 'messages')}.`,
  filesDone: (n: number, total: number) => `Files: ${count(n)} of ${count(total)}.`,
  stop: 'Stop',
  discard: 'Discard export',
  review: 'Review import',
  slackWorkspace: 'Slack workspace',
  slackWorkspaceHint:
    'This Enterprise Grid export has several workspaces. If you import more than one here, all members can read the public channels of all.',
  team: 'Mattermost team',
  teamHint:
    'This export has several teams. If you import more than one here, all members can read the public channels of all.',
  choose: 'Choose…',
  planned: (t: Totals) => `The import will add ${totals(t)}.`,
  people: 'People',
  peopleHint: 'Check who gets each person’s messages. That account can also read their direct messages.',
  findPeople: 'Search people',
  noPeople: 'No people found',
  outcomes: {
    found: (name: string) => `Imported earlier as @${name}`,
    joined: (name: string) => `Matches the member @${name}`,
    added: (name: string) => `New account @${name}`,
  },
  sameAddress: (names: string) => `${names} has the same address`,
  similar: (names: string) => `Could be ${names}`,
  needsDecision: 'Needs a decision',
  undecided: (n: number) =>
    `Choose an account for ${plural(n, 'person', 'people')} whose address a member already has.`,
  change: 'Change',
  changeMatch: (name: string) => `Change the account for ${name}`,
  account: 'Account',
  accountHint: (name: string) => `This account gets the messages of ${name}, including the direct messages.`,
  otherMember: 'Another member',
  member: 'Member',
  newAccount: 'A new account',
  apply: 'Apply',
  channels: 'Channels',
  noChannels: 'The export has no channels',
  channelFacts: (messages: number, members: number) =>
    `${plural(messages, 'new message', 'new messages')}, ${plural(members, 'member', 'members')}`,
  takesOver: (old: string, name: string, members: number) =>
    `The unused default channel #${old} ${old === name ? 'gets the imported history' : `becomes #${name}`}. All new members join it, so it will have ${plural(members, 'member', 'members')}.`,
  renamed: (name: string, product: string) => `#${name} in ${product}`,
  notes: (product: string) => `Differences from ${product}`,
  position: (file: string, line: number) => `${file}, line ${line}`,
  skipped: 'Skipped',
  adjusted: 'Adjusted',
  files: 'Files',
  filesHint: (n: number) =>
    `The export has only links to ${plural(n, 'file', 'files')}. Download them now or with a later import.`,
  downloadFiles: 'Download the files from Slack',
  token: 'Slack token (optional)',
  tokenHint: 'Needed if the export’s links have no valid token. It needs the files:read scope, and is not stored.',
  skipFailedFiles: 'Keep a link if a download keeps failing, instead of stopping',
  checkAgain: 'Update plan',
  partial: (product: string) =>
    `This export is incomplete: most of its messages cannot be imported, or it lacks channels or messages of an earlier import. Use one ZIP file as ${product} provides it. A missing channel may have become private there, and stays public here unless you make it private.`,
  allowPartial: 'Import the rest anyway',
  start: 'Start import',
  finished: 'The import has finished',
  imported: (t: Totals) => `It added ${totals(t)}.`,
  nextSteps: 'Now invite your team. If it uses single sign-on, set that up first, so that nobody needs a password.',
  setUpSso: 'Set up single sign-on',
  importAnother: 'Import another export',
}
