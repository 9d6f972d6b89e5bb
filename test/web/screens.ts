import type { Page } from 'playwright-core'
import type { Control } from './screens.control'

/** A UI state to test, with the URL and steps that produce it. */
export interface Screen {
  readonly name: string
  readonly path: string
  /** Steps to run after the page loads. */
  readonly steps?: (page: Page) => Promise<unknown>
  /** Checks only the phone width, because wider layouts have the same elements. Screenshots cover all widths. */
  readonly phoneOnly?: boolean
  /** Uses the German locale. */
  readonly german?: boolean
  /** The mock control plane's scenario, for console screens. */
  readonly control?: Control
}

const button = (name: string | RegExp) => (page: Page) => page.getByRole('button', { name }).first().click()

const write = (text: string) => async (page: Page) => {
  const field = page.getByRole('main').getByRole('textbox', { name: /^Message/ })
  await field.click()
  await field.pressSequentially(text)
}

const menu = (entry: string) => async (page: Page) => {
  await page.getByRole('button', { name: 'Menu' }).click()
  await page.getByRole('menuitem', { name: entry }).click()
}

const account = (entry: string) => async (page: Page) => {
  await button(/^Your account/)(page)
  await page.getByRole('menuitem', { name: entry }).click()
}

const messageMenu = (text: string, entry?: string) => async (page: Page) => {
  const row = page.getByRole('article').filter({ hasText: text }).first()
  await row.getByText(text).click()
  await row.getByRole('button', { name: 'More actions' }).click()
  if (entry) await page.getByRole('menuitem', { name: entry }).click()
}

const pick = (name: string) => async (page: Page) => {
  await page.locator('input[role=combobox]').fill(name)
  await page.locator('[role=option]').first().click()
}

const inOrder =
  (...steps: NonNullable<Screen['steps']>[]) =>
  async (page: Page) => {
    for (const step of steps) await step(page)
  }

const check = (name: string) => (page: Page) => page.getByRole('checkbox', { name }).check()

/** Attaches files. The demo rejects a name that starts with "fail", and never finishes one that starts with "slow". */
const attach =
  (...names: string[]) =>
  (page: Page) =>
    page
      .locator('input[type=file]')
      .setInputFiles(
        names.map((name) => ({ name, mimeType: name.endsWith('.jpg') ? 'image/jpeg' : '', buffer: Buffer.from(name) })),
      )

const shows = (text: string) => (page: Page) => page.getByText(text).waitFor()
/** The details pane loads on demand, and a phone shows nothing else meanwhile. */
const paneLoaded = (page: Page) => page.getByRole('heading', { name: /^\d+ (members|Mitglieder)/ }).waitFor()

const general = '/w/acme/C0000'
/** A short channel that ends with a message in each state. */
const samples = '/w/acme/C0001?messages=1&people=16&channels=7'
/** A short channel with files and a retention period. */
const files = '/w/acme/C0002?messages=1&people=16&channels=7'

/** Every screen of the chat. On a phone, a URL with a channel ID shows the channel instead of the list. */
export const screens: readonly Screen[] = [
  { name: 'welcome', path: '/?state=nobody' },
  {
    name: 'sign-in',
    path: '/#in=W3.secret',
    steps: (page) => page.getByRole('button', { name: /^Sign in to/ }).waitFor(),
  },
  {
    name: 'sign-in-over',
    path: '/#in=used',
    steps: (page) => page.getByRole('heading', { name: /doesn’t work/ }).waitFor(),
  },
  { name: 'channels', path: '/w/acme' },
  {
    name: 'sidebar-menu',
    path: '/w/acme',
    steps: async (page) => {
      await page
        .getByRole('link', { name: /^design/ })
        .first()
        .click({ button: 'right' })
      await page.getByRole('menu').waitFor()
    },
  },
  {
    name: 'unreads',
    path: '/w/acme?view=unreads&messages=3&channels=4',
    steps: (page) =>
      page
        .getByRole('button', { name: /^Mark as read/ })
        .first()
        .waitFor(),
  },
  { name: 'drafts-empty', path: '/w/acme?view=drafts&messages=1', steps: shows('No drafts'), phoneOnly: true },
  { name: 'channel', path: general },
  { name: 'channel-german', path: `${samples}&about=`, german: true, steps: paneLoaded },
  { name: 'channel-unread', path: '/w/acme/C0003' },
  { name: 'channel-empty', path: `${general}?messages=0` },
  { name: 'channel-error', path: '/w/acme/C0007?state=error' },
  {
    name: 'channel-failed',
    path: general,
    steps: async (page) => {
      await write('fail to send this, please')(page)
      await page.getByRole('button', { name: 'Send', exact: true }).click() // on a phone, Enter inserts a newline
      await page.getByText('Not sent').waitFor()
    },
  },
  { name: 'no-channels', path: '/w/acme?channels=0' },
  { name: 'channels-40', path: `${general}?channels=40&people=200` },
  {
    name: 'long-names',
    path: '/w/acme?state=long',
    steps: async (page) => {
      await page
        .getByRole('link', { name: /^customer-success/ })
        .first()
        .click()
      await page.getByRole('textbox', { name: /^Message/ }).waitFor()
    },
  },
  { name: 'offline', path: `${general}?state=offline` },
  { name: 'locked', path: `${general}?state=locked` },
  { name: 'unlock', phoneOnly: true, path: `${general}?state=locked`, steps: button('Unlock') },
  { name: 'reconnecting', path: `${general}?state=reconnecting` },
  { name: 'thread', path: samples, steps: button(/^2 replies/) },
  { name: 'message-states', phoneOnly: true, path: samples },
  { name: 'message-menu', path: samples, steps: messageMenu('Who can review') },
  { name: 'message-edit', phoneOnly: true, path: samples, steps: messageMenu('Who can review', 'Edit message') },
  { name: 'message-delete', phoneOnly: true, path: samples, steps: messageMenu('Who can review', 'Delete message') },
  { name: 'reactions', phoneOnly: true, path: samples, steps: messageMenu('The release checklist', 'View reactions') },
  { name: 'non-member', phoneOnly: true, path: samples, steps: inOrder(write('@priya hi'), button(/^Send$/)) },
  { name: 'files', path: files },
  { name: 'files-list', phoneOnly: true, path: `${files}&files=` },
  { name: 'files-empty', phoneOnly: true, path: `${samples}&files=` },
  { name: 'files-search', phoneOnly: true, path: `${files}&search=offsite`, steps: shows('#deploys') },
  { name: 'viewer', path: files, steps: button('View lake.jpg') },
  { name: 'uploads', path: samples, steps: attach('lake.jpg', 'slow-backup.tar', 'fail.iso', 'fail-busy.zip') },
  { name: 'uploads-german', phoneOnly: true, german: true, path: samples, steps: attach('slow.tar', 'notes.pdf') },
  {
    name: 'drop',
    phoneOnly: true,
    path: samples,
    steps: (page) =>
      page.locator('.composer').evaluate((composer) => {
        const dataTransfer = new DataTransfer()
        dataTransfer.items.add(new File([], 'notes.txt'))
        composer.dispatchEvent(new DragEvent('dragover', { dataTransfer, bubbles: true }))
      }),
  },
  { name: 'notify-everyone', phoneOnly: true, path: samples, steps: inOrder(write('@here hi'), button(/^Send$/)) },
  {
    name: 'why-notified',
    phoneOnly: true,
    path: samples,
    steps: inOrder(messageMenu('Thanks @', 'Why was I'), shows('You were notified')),
  },
  {
    name: 'notifications',
    path: '/w/acme?messages=1',
    steps: inOrder(menu('Notifications'), button('Send test notification'), shows('did not respond')),
  },
  {
    name: 'notifications-german',
    phoneOnly: true,
    german: true,
    path: '/w/acme?messages=1',
    steps: inOrder(button('Menü'), (page) => page.getByRole('menuitem', { name: 'Benachr' }).click(), shows('Safari')),
  },
  {
    name: 'workspace-settings',
    phoneOnly: true,
    path: '/w/acme?messages=1',
    steps: inOrder(menu('Workspace settings'), shows('GB used')),
  },
  { name: 'admin-error', phoneOnly: true, path: '/w/acme/admin/members?messages=1', steps: shows('has no server') },
  { name: 'guest-no-channels', phoneOnly: true, path: '/w/acme?state=guest&channels=0', steps: shows('As a guest') },
  {
    name: 'retention',
    phoneOnly: true,
    path: `${files}&about=`,
    steps: inOrder(button('Change retention'), button(/^Review$/), shows('permanently deletes')),
  },
  { name: 'pins', phoneOnly: true, path: `${samples}&pins=` },
  { name: 'threads', path: `${samples}&view=threads` },
  { name: 'mentions', phoneOnly: true, path: `${samples}&view=mentions` },
  { name: 'saved', phoneOnly: true, path: `${samples}&view=saved` },
  { name: 'saved-empty', phoneOnly: true, path: '/w/acme?view=saved&messages=0' },
  { name: 'direct', phoneOnly: true, path: '/w/acme/DU0001?messages=1' },
  { name: 'direct-deactivated', phoneOnly: true, path: '/w/acme/DU0001?messages=1&state=deactivated' },
  {
    name: 'new-message',
    phoneOnly: true,
    path: '/w/acme?messages=1',
    steps: inOrder(button(/^New message/), pick('bob'), (page) => page.getByRole('combobox').fill('i')),
  },
  { name: 'profile-card', phoneOnly: true, path: samples, steps: button(/^Bob$/) },
  { name: 'account', phoneOnly: true, path: '/w/acme?messages=1', steps: button(/^Your account/) },
  { name: 'profile', phoneOnly: true, path: '/w/acme?messages=1', steps: account('Edit profile') },
  {
    name: 'status',
    phoneOnly: true,
    path: '/w/acme?messages=1',
    steps: inOrder(account('Set a status'), button('In a meeting')),
  },
  {
    name: 'dnd',
    phoneOnly: true,
    path: '/w/acme?messages=1',
    steps: inOrder(account('Do not disturb'), check('Pause on a schedule')),
  },
  {
    name: 'channel-settings',
    phoneOnly: true,
    path: `${samples}&about=`,
    steps: inOrder(button('Settings'), check('Announcement channel'), pick('carla')),
  },
  { name: 'channel-archived', phoneOnly: true, path: `${general}?messages=2&state=archived` },
  { name: 'channel-announcement', phoneOnly: true, path: `${general}?messages=2&state=announcement` },
  { name: 'channel-removed', phoneOnly: true, path: `${general}?messages=2&state=removed` },
  { name: 'search-filters', phoneOnly: true, path: `${samples}&search=`, steps: button('Filters') },
  { name: 'about', path: `${general}?about=`, steps: paneLoaded },
  {
    name: 'search',
    path: `${general}?search=release`,
    steps: (page) => page.locator('.hit').first().waitFor(),
  },
  {
    name: 'search-nothing',
    path: `${general}?search=xyzzy`,
    steps: (page) => page.getByText('No results').waitFor(),
  },
  {
    name: 'completion',
    path: general,
    steps: async (page) => {
      await write('Could you look at this, @a')(page)
      await page.getByRole('option').first().waitFor()
    },
  },
  {
    name: 'emoji',
    path: general,
    steps: async (page) => {
      await button('Emoji')(page)
      await page.getByRole('searchbox', { name: 'Search emoji' }).waitFor()
    },
  },
  {
    name: 'switcher',
    path: general,
    steps: async (page) => {
      await page.getByRole('textbox', { name: /^Message/ }).waitFor()
      await page.keyboard.press('Control+k')
      await page.getByRole('combobox').fill('de')
      await page
        .getByRole('option', { name: /deploys/ })
        .first()
        .waitFor()
    },
  },
  {
    name: 'browse',
    path: '/w/acme',
    steps: async (page) => {
      await menu('Browse channels')(page)
      await page.getByRole('dialog').getByRole('button', { name: 'general' }).first().waitFor()
    },
  },
  {
    name: 'new-channel',
    path: '/w/acme',
    steps: async (page) => {
      await button('Add a channel')(page)
      await page.getByRole('menuitem', { name: 'New channel' }).click()
      await page.getByRole('textbox', { name: 'Name' }).fill('general')
      await page.getByRole('button', { name: 'Create' }).click()
      await page.getByRole('alert').waitFor()
    },
  },
  {
    name: 'preferences',
    path: '/w/acme',
    steps: async (page) => {
      await menu('Preferences')(page)
      await page.getByText('This browser', { exact: true }).waitFor()
    },
  },
  { name: 'keys', path: '/w/acme', steps: menu('Keyboard shortcuts') },
  {
    name: 'menu',
    path: '/w/acme',
    steps: (page) => page.getByRole('button', { name: 'Menu' }).click(),
  },
]

export const widths = {
  phone: { width: 390, height: 844 },
  laptop: { width: 1280, height: 800 },
  wide: { width: 1920, height: 1080 },
}

export const themes = ['light', 'dark'] as const
