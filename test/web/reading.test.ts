import { expect, onTestFinished, test } from 'vitest'
import { FaultProxy } from './cluster'
import {
  addWorkspace,
  Channel,
  cluster,
  drawn,
  enter,
  inspect,
  inView,
  lines,
  phone,
  row,
  scroll,
  topOf,
  useCluster,
} from './everyday'
import { silence } from './media'
import { draftOf, type User } from './user'

useCluster()

async function enterThroughProxy(channel: Channel) {
  const network = await new FaultProxy(cluster.edge('eu')).open()
  onTestFinished(() => network.close())
  return { network, ann: await enter('ann', channel.id, {}, network.url) }
}

const isRead = (channel: Channel) => expect.poll(async () => (await channel.readState()).unread_count).toBe(0)
const divider = (user: User) => user.page.getByRole('separator', { name: 'New messages' })
const button = (user: User, name: string | RegExp) => user.page.getByRole('button', { name }).first()

test.each(['unfocused', 'disconnected'])(
  'messages that arrive while the page is %s stay unread until they are seen',
  async (state) => {
    const channel = await Channel.create(state)
    await channel.post(lines('old', 3))
    const { ann, network } = await enterThroughProxy(channel)
    await isRead(channel)
    await (state === 'unfocused' ? ann.blur() : network.cut())
    const ids = await channel.post(lines('new', 60, 40))
    await (state === 'unfocused' ? ann.focus() : network.restore())
    await button(ann, /\d+ new messages/).waitFor()
    await expect.poll(async () => (await channel.readState()).last_read_message_id! > ids[0]!).toBe(true)
    expect(await inView(divider(ann))).toBe(true)
    expect(await inView(row(ann.messages, 'new 1'))).toBe(true)
    expect((await channel.readState()).mention_count).toBe(1)
    await inspect(ann, `reading-${state}`)
    await button(ann, /\d+ new messages/).click()
    await isRead(channel)
  },
)

test('a reload keeps the place in a backlog and its unread count, and a link still leads to its message', async () => {
  const channel = await Channel.create('reloaded')
  const ids = await channel.post(lines('line', 150))
  const ann = await enter('ann', channel.id)
  await row(ann.messages, 'line 1').waitFor()
  await scroll(ann, ann.messages, 2)
  const jump = button(ann, /\d+ new messages/)
  const lastVisible = await ann.messages.locator('[data-messages]').evaluate((list) => {
    const { bottom } = list.getBoundingClientRect()
    return [...list.querySelectorAll('article')].findLast((m) => m.getBoundingClientRect().bottom <= bottom + 4)!
      .ariaLabel
  })
  const unread = 150 - Number(/line (\d+)/.exec(lastVisible!)![1])
  const place = async () => [
    await topOf(ann.messages),
    await jump.innerText(),
    (await channel.readState()).unread_count,
  ]
  const expected = [await topOf(ann.messages), `${unread} new messages`, unread]
  await expect.poll(place).toEqual(expected)
  for (let n = 0; n < 2; n++) {
    await ann.page.reload()
    await jump.waitFor()
    await drawn(ann)
    await expect.poll(place).toEqual(expected)
  }
  await ann.page.goto(`${cluster.edge('eu')}/w/acme/${channel.id}/${ids[120]}`)
  await expect.poll(() => inView(row(ann.messages, 'line 121'))).toBe(true)
})

/** Scrolls down the search results until the one at a position is rendered and visible, and returns it. */
async function scrollToResult(user: User, position: number) {
  const list = user.messages.locator('[data-messages]')
  const result = list.locator(`li[aria-posinset="${position}"]`)
  await list.getByRole('listitem').first().waitFor()
  await list.evaluate((box) => box.scrollTo(0, 0))
  for (await drawn(user); (await result.count()) === 0; await drawn(user))
    await list.evaluate((box) => box.scrollBy(0, 400))
  await result.scrollIntoViewIfNeeded()
  return result
}

test('a link past unread messages leaves them unread, and a button leads to them', async () => {
  const channel = await Channel.create('linked')
  const ids = await channel.post(lines('line', 120, 3))
  const ann = await enter('ann', `${channel.id}/${ids[110]}`)
  await button(ann, 'Jump to first unread').waitFor()
  await scroll(ann, ann.messages, 1)
  await inspect(ann, 'reading-linked')
  expect(await channel.readState()).toMatchObject({ unread_count: 120, mention_count: 1 })
  await button(ann, 'Jump to first unread').click()
  await expect.poll(async () => (await channel.readState()).mention_count).toBe(0)
  expect(await inView(row(ann.messages, 'line 3'))).toBe(true)
})

test('a post from the middle of a backlog leaves the unseen messages unread', async () => {
  for (const count of [45, 200]) {
    const channel = await Channel.create(`backlog-${count}`)
    const ids = await channel.post(lines('line', count, 26))
    const ann = await enter('ann', channel.id, { viewport: { width: 1280, height: 500 } })
    await expect.poll(async () => (await channel.readState()).unread_count).toBeLessThan(count)
    await ann.post('my answer')
    await expect.poll(() => inView(row(ann.messages, 'my answer'))).toBe(true)
    await button(ann, 'Jump to first unread').waitFor()
    await ann.open('general') // flushes the read position
    await ann
      .channel(`backlog-${count}`)
      .and(ann.page.getByRole('link', { name: /1 mention/ }))
      .waitFor()
    expect((await channel.readState()).last_read_message_id! < ids[25]!).toBe(true)
  }
})

test.for([
  ['desktop', {}],
  ['phone', phone],
] as const)('a card on a %s is read once it is answered or marked', async ([device, options]) => {
  await cluster.request('ann', 'mark_all_read', {})
  const channel = await Channel.create(`cards-${device}`)
  const [root] = await channel.post([`${device} question`], { by: 'ann' })
  await channel.post([`${device} first @ann`, `${device} second @ann`])
  const ann = await enter('ann', '?view=mentions', options)
  const card = (text: string) => ann.messages.getByRole('listitem').filter({ hasText: `${device} ${text}` })
  const markRead = (text: string) => card(text).getByRole('button', { name: /^Mark as read/ })
  const isMarked = (text: string) => markRead(text).waitFor({ state: 'detached' })
  async function answer(text: string) {
    await markRead(text).waitFor()
    await card(text)
      .getByRole('button', { name: /^Reply…/ })
      .click()
    await card(text).getByRole('textbox').fill('on it')
    await card(text).getByRole('button', { name: 'Send', exact: true }).click()
  }
  const openView = (view: string) => ann.page.goto(`${cluster.edge('eu')}/w/acme/?view=${view}`)

  await markRead('first').waitFor()
  await inspect(ann, `mentions-${device}`)
  await markRead('first').press('Enter')
  await isMarked('first')
  await expect.poll(() => card('first').evaluate((e) => e.matches(':focus-within'))).toBe(true)
  await expect.poll(() => ann.page.title()).toMatch(/^\(1\) /)
  await answer('second')
  await isMarked('second')
  await expect.poll(() => ann.page.title()).not.toMatch(/^\(/)

  await channel.post([`${device} news`])
  await openView('unreads')
  await answer('news')
  await isMarked('news')
  await isRead(channel)

  await channel.post(['one'], { root })
  await openView('threads')
  await markRead('question').waitFor()
  await inspect(ann, `threads-${device}`)
  await markRead('question').click()
  await isMarked('question')
  await channel.post(['two'], { root })
  await markRead('question').waitFor()
  await row(card('question'), 'two').focus()
  await card('question')
    .getByRole('button', { name: /React with.*\+1/ })
    .click()
  await isMarked('question')
})

test('the sidebar follows permissions, notices and a demotion without a reload', async () => {
  const kept = await Channel.create('still-open')
  await kept.post(['for members'])
  const [one, two] = [await enter('carol', kept.id), await enter('carol', kept.id)]
  for (const user of [one, two]) await user.sees('for members')

  const invite = button(one, 'Invite people')
  await cluster.run('permissions', 'set', '--workspace', 'acme', '--invite', 'members')
  await invite.waitFor()
  await cluster.run('permissions', 'set', '--workspace', 'acme', '--invite', 'admins')
  await invite.waitFor({ state: 'detached' })

  await Channel.create('added')
  const isNew = async () => /, new/i.test((await one.channel('added').getAttribute('aria-label')) ?? '')
  await expect.poll(isNew).toBe(true)
  await two.open('added')
  await expect.poll(isNew).toBe(false)

  onTestFinished(async () => void (await cluster.run('user', 'role', 'carol', 'member', '--workspace', 'acme')))
  await cluster.run('user', 'role', 'carol', 'guest', '--channel', 'added', '--workspace', 'acme')
  await one.page.getByText('You don’t have access').waitFor()
  await expect.poll(() => one.storedData()).not.toContain('for members')
})

test('the workspace’s name, its call setting and a channel’s description change without a reload', async () => {
  const channel = await Channel.create('settings')
  const { page } = await enter('carol', channel.id)
  await page.getByText('This is the start of').waitFor()
  await channel.post(['connected'])
  await page.getByText('connected', { exact: true }).waitFor()
  onTestFinished(() => cluster.admin('workspace/name', { name: '' }, 'PUT'))
  await cluster.request('bob', `channels/${channel.id}`, { purpose: 'Where settings change' }, 'PATCH')
  await cluster.admin('workspace/name', { name: 'Acme Labs' }, 'PUT')
  await cluster.admin('calls', { link_template: 'https://meet.example.com/{room}' }, 'PUT')
  await page.getByText('Where settings change').waitFor()
  await page.getByText('Acme Labs').first().waitFor()
  await page.getByRole('button', { name: /call/i }).waitFor()
})

test('a cached thread opens at its first unread reply, which can be marked as unread again', async () => {
  const channel = await Channel.create('thread')
  const [root] = await channel.post(['the root'], { by: 'ann' })
  const ann = await enter('ann', channel.id)
  await row(ann.messages, 'the root').waitFor()
  // The client caches a thread only once its stream is connected, which this reply shows.
  await channel.post(['first reply'], { root })
  await button(ann, /1 reply/).click()
  const unreadReplies = async () =>
    (await cluster.request<{ unread_count: number }>('ann', `channels/${channel.id}/messages/${root}/follow`))
      .unread_count
  await expect.poll(unreadReplies).toBe(0)
  await button(ann, /^Close$/).click()
  await channel.post(lines('reply', 120, 4), { root })
  await expect.poll(() => ann.storedData()).toContain('reply 120')
  await ann.page.reload()
  await button(ann, /121 replies/).click()
  await expect.poll(() => inView(row(ann.pane, 'reply 1'))).toBe(true)
  await expect.poll(unreadReplies).toBeLessThan(117)
  expect(await unreadReplies()).toBeGreaterThan(80)
  await row(ann.pane, 'reply 2').focus()
  await ann.page.keyboard.press('u')
  await expect.poll(unreadReplies).toBe(119)
})

/** `SEED=17` reruns one seed, and `SEEDS=20` runs more. */
const seeds = process.env.SEED
  ? [Number(process.env.SEED)]
  : Array.from({ length: Number(process.env.SEEDS ?? 2) }, (_, i) => i + 1)

test.each(seeds)('no mention clears unless it was on the screen or skipped, seed %i', async (seed) => {
  let state = seed * 7_919 + 1
  const roll = (n: number) => (state = (state * 48_271) % 2_147_483_647) % n
  const channel = await Channel.create(`random-${seed}`)
  await channel.post(['start'])
  const { ann, network } = await enterThroughProxy(channel)
  await isRead(channel)
  // A message counts as seen if it is in the viewport of a focused page for three frames.
  await ann.page.evaluate(() => {
    const frames: Record<string, number> = {}
    Object.assign(window, { visibleFrames: frames })
    const record = () => {
      const list = document.querySelector('main [data-messages]')?.getBoundingClientRect()
      for (const message of list && document.hasFocus() ? document.querySelectorAll('article.mentioned') : []) {
        const [{ top, bottom }, name] = [
          message.getBoundingClientRect(),
          /batch\d+/.exec(message.ariaLabel ?? '')?.[0] ?? '',
        ]
        if (bottom > list!.top && top < list!.bottom) frames[name] = (frames[name] ?? 0) + 1
      }
      requestAnimationFrame(record)
    }
    record()
  })
  const mentions = new Map<string, string>()
  let [batches, focused, online] = [0, true, true]
  const arrive = async () => {
    const [name, count] = [`batch${batches++}`, 1 + roll(45)]
    const mention = 1 + roll(count)
    mentions.set(name, (await channel.post(lines(name, count, mention)))[mention - 1]!)
  }
  const steps: Record<string, () => unknown> = {
    arrive,
    'arrive again': arrive,
    'change focus': () => ((focused = !focused) ? ann.focus() : ann.blur()),
    'change connection': () => ((online = !online) ? network.restore() : network.cut()),
    'scroll up': () => scroll(ann, ann.messages, -1),
    'scroll down': () => scroll(ann, ann.messages, 1 + roll(2)),
    'leave and return': () => ann.open('general').then(() => ann.open(`random-${seed}`)),
    async skip() {
      const jump = ann.messages.getByRole('button', { name: /new message|Jump to latest/ })
      if (!online || !focused || !(await jump.isVisible())) return
      await jump.dispatchEvent('click')
      mentions.clear()
    },
  }
  const history: string[] = []
  for (let n = 0; n < 30; n++) {
    const [name, step] = Object.entries(steps)[roll(Object.keys(steps).length)]!
    history.push(name)
    await step()
    await drawn(ann)
    const { last_read_message_id: read = '' } = await channel.readState()
    await drawn(ann)
    const frames = await ann.page.evaluate(
      () => (window as unknown as { visibleFrames: Record<string, number> }).visibleFrames,
    )
    const unseen = [...mentions].filter(([batch, id]) => id <= read && (frames[batch] ?? 0) < 3)
    expect(unseen, history.join(', ')).toEqual([])
  }
})

test('a channel keeps its position and its thread', async () => {
  const channel = await Channel.create('kept')
  const ids = await channel.post(lines('line', 150), { by: 'ann' })
  await channel.post(['a reply'], { root: ids[149] })
  const ann = await enter('ann', `${channel.id}?thread=${ids[149]}`)
  await row(ann.messages, 'line 150').waitFor()
  await scroll(ann, ann.messages, -3)
  const top = await topOf(ann.messages)
  for (const back of [() => ann.channel('kept').click(), () => ann.page.goBack()]) {
    await ann.open('general')
    expect(await ann.pane.count()).toBe(0)
    await back()
    await row(ann.pane, 'a reply').waitFor()
    await expect.poll(() => topOf(ann.messages)).toBe(top)
  }
})

test('an edit and playing audio outlast their channel, and a thread outlasts a switch of workspaces', async () => {
  const channel = await Channel.create('unfinished')
  const [root] = await channel.post(['a typo'], { by: 'ann' })
  const ann = await enter('ann', channel.id)
  await ann.messages
    .locator('input[type=file]')
    .setInputFiles({ name: 'talk.wav', mimeType: 'audio/wav', buffer: silence(200) })
  await ann.post('listen')
  await ann.messages.locator('audio').evaluate((audio: HTMLAudioElement) => audio.play())
  const time = () =>
    ann.page.locator('audio').evaluate((audio: HTMLAudioElement) => (audio.paused ? 0 : audio.currentTime))
  await expect.poll(time).toBeGreaterThan(1)
  await row(ann.messages, 'a typo').press('e')
  const editor = ann.page.getByRole('textbox', { name: 'Edit message' })
  await editor.fill('half a correction')
  const before = await time()
  await ann.open('general')
  await ann.page.getByRole('region', { name: 'Now playing' }).waitFor()
  await expect.poll(time).toBeGreaterThan(before)
  await inspect(ann, 'now-playing')
  await ann.open('unfinished')
  expect(await draftOf(editor)).toBe('half a correction')

  await addWorkspace(ann)
  await ann.page.goto(`${cluster.edge('eu')}/w/acme/${channel.id}?thread=${root}`)
  await row(ann.pane, 'a typo').waitFor()
  await ann.page.keyboard.press('Control+2')
  await ann.pane.waitFor({ state: 'detached' })
  await ann.page.keyboard.press('Control+1')
  await row(ann.pane, 'a typo').waitFor()
})

test('on a phone, the back arrow returns to the previous view and its position', async () => {
  const channel = await Channel.create('zz-phone')
  await Promise.all(lines('filler', 20).map((name) => Channel.create(name.replace(' ', '-'))))
  const ids = await channel.post(lines('zebra', 150), { by: 'ann' })
  await channel.post(['a reply'], { root: ids[40] })
  const ann = await enter('ann', '', phone)
  const rowTop = async () => (await ann.channel('zz-phone').boundingBox())?.y
  await ann.channel('zz-phone').scrollIntoViewIfNeeded()
  await drawn(ann)
  const listed = await rowTop()
  await ann.channel('zz-phone').tap()
  await row(ann.messages, 'zebra 150').waitFor()
  await scroll(ann, ann.messages, -4)
  await button(ann, /1 reply/).scrollIntoViewIfNeeded()
  await drawn(ann)
  const top = await topOf(ann.messages)
  await button(ann, /1 reply/).tap()
  await row(ann.messages, 'a reply').waitFor()
  await button(ann, /^Back$/).tap()
  await expect.poll(() => topOf(ann.messages)).toBe(top)

  await button(ann, 'Search').tap()
  await ann.page.getByRole('searchbox').fill('zebra')
  await ann.page.keyboard.press('Enter')
  await (await scrollToResult(ann, 11)).tap()
  await ann.composer.waitFor()
  await button(ann, /^Back$/).tap()
  await ann.page.getByRole('searchbox').waitFor()
  await inspect(ann, 'search-phone')
  await ann.page.goBack()
  await button(ann, 'Back to channels').tap()
  await expect.poll(rowTop).toBe(listed)
})

test('search results stay beside a thread, and after a visit to a channel', async () => {
  const channel = await Channel.create('found')
  const [root] = await channel.post(['the root'])
  await channel.post(lines('yak', 10), { root })
  await channel.post(lines('yak top', 35))
  await expect.poll(() => cluster.run('search', '--workspace', 'acme', '--user', 'ann', 'yak 35')).toContain('top')
  const ann = await enter('ann', `${channel.id}?search=yak`)
  await ann.sees('20+ results')
  await button(ann, 'Show more').click()
  await ann.sees('40+ results')
  await (await scrollToResult(ann, 38)).click()
  await row(ann.pane, 'yak 8').waitFor()
  await inspect(ann, 'search-thread')
  await button(ann, /^Close$/).click()
  const result = await scrollToResult(ann, 31)
  await drawn(ann)
  const top = await topOf(ann.messages)
  await result.click()
  await ann.composer.waitFor()
  await ann.page.goBack()
  await ann.sees('40+ results')
  await expect.poll(() => topOf(ann.messages)).toBe(top)
  await ann.page.getByRole('searchbox').fill('carol')
  await ann.page.keyboard.press('Enter')
  await ann.messages.getByRole('button', { name: 'People' }).click()
  await ann.sees('1 result')
})

test('an idle conversation with older messages runs no animation', async () => {
  const channel = await Channel.create('idle', [])
  await channel.post(lines('line', 200))
  const bob = await enter('bob', channel.id, { reducedMotion: 'no-preference' })
  await bob.sees('line 200')
  await bob.page.getByRole('progressbar', { name: 'Loading older messages' }).waitFor()
  await expect.poll(() => bob.page.evaluate(() => document.getAnimations().length)).toBe(0)
})

test('the arrow keys lead from a link in a message to the next message', async () => {
  const channel = await Channel.create('arrows')
  await channel.post(['above', `see ${cluster.edge('eu')}/page`])
  const ann = await enter('ann', channel.id)
  await ann.messages.getByRole('link', { name: /\/page$/ }).press('ArrowUp')
  await expect.poll(() => row(ann.messages, 'above').evaluate((e) => e === document.activeElement)).toBe(true)
})
