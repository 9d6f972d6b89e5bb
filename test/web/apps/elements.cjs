// A Bolt app for interactivity.test.ts. It prints each payload as a line of JSON, and the test supplies its blocks.
const assert = require('node:assert')
const { App } = require('@slack/bolt')

assert(process.env.SLACK_API_URL.startsWith('http://127.0.0.1:'))
const { form, details, home } = JSON.parse(process.env.VIEWS)
const app = new App({
  token: process.env.SLACK_BOT_TOKEN,
  appToken: process.env.SLACK_APP_TOKEN,
  socketMode: true,
  clientOptions: { slackApiUrl: process.env.SLACK_API_URL },
})
const text = (text) => ({ type: 'plain_text', text })

app.use(async ({ body, next }) => {
  console.log(JSON.stringify(body))
  await next()
})

app.action(/.*/, async ({ ack, action, body, client, respond }) => {
  if (action.action_id === 'ignore') return
  await ack()
  if (action.action_id === 'replace') await respond({ replace_original: true, text: 'Thanks for answering' })
  if (action.action_id === 'refresh')
    await client.views.publish({
      user_id: body.user.id,
      view: { ...home, blocks: [{ type: 'header', text: text('Refreshed') }] },
    })
  if (action.action_id === 'extend') {
    const blocks = [{ type: 'header', text: text('Extended') }, ...form.blocks]
    await client.views.update({ view_id: body.view.id, hash: body.view.hash, view: { ...form, blocks } })
  }
})
app.action({ callback_id: 'legacy' }, ({ ack }) => ack())

app.options(/.*/, ({ ack, options }) =>
  ack({ options: [1, 2].map((n) => ({ text: text(`${options.value}-${n}`), value: `host${n}` })) }),
)

app.shortcut(/.*/, async ({ ack, client, shortcut }) => {
  await ack()
  await client.views.open({ trigger_id: shortcut.trigger_id, view: shortcut.type === 'shortcut' ? form : details })
})

app.view('form', ({ ack, view }) =>
  view.state.values.Title.a.value === 'taken'
    ? ack({ response_action: 'errors', errors: { Title: 'This <b>title</b> is taken' } })
    : ack({ response_action: 'push', view: details }),
)
app.view('details', ({ ack }) => ack({ response_action: 'clear' }))
app.view({ callback_id: 'details', type: 'view_closed' }, ({ ack }) => ack())

app.event('app_home_opened', ({ client, event }) => client.views.publish({ user_id: event.user, view: home }))

app.start().then(() => console.log('started'))
