// A Bolt bot for TestSocketMode. The environment sets its tokens and SLACK_API_URL.
const assert = require('node:assert')
const { App } = require('@slack/bolt')

assert(process.env.SLACK_API_URL.startsWith('http://127.0.0.1:'))
const app = new App({
  token: process.env.SLACK_BOT_TOKEN,
  appToken: process.env.SLACK_APP_TOKEN,
  socketMode: true,
  clientOptions: { slackApiUrl: process.env.SLACK_API_URL },
})

// It would answer its own messages forever if Bolt did not recognize them.
app.event('message', async ({ event, say }) => {
  if (event.text.startsWith('load')) console.log(`received ${event.text}.`)
  else await say(`echo ${event.text.length}`)
})
app.event('app_mention', ({ event, say }) => say({ text: `hello <@${event.user}>`, thread_ts: event.ts }))
app.event('reaction_added', ({ event, say }) => say(`thanks for ${event.reaction}`))
app.command('/node', async ({ ack, respond, command }) => {
  await ack(`starting ${command.text}`)
  await respond(`finished ${command.text}`)
})

app.start().then(() => console.log('connected'))
