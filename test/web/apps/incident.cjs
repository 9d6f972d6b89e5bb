// An incident app for apps.test.ts. With PORT it uses HTTP, and otherwise Socket Mode.
const assert = require("node:assert");
const { createInterface } = require("node:readline");
const { App } = require("@slack/bolt");
const modal = require("./modal.json");

const { env } = process;
assert(env.SLACK_API_URL.startsWith("http://127.0.0.1:"));
const app = new App({
  token: env.SLACK_BOT_TOKEN,
  ...(env.PORT
    ? { signingSecret: env.SLACK_SIGNING_SECRET }
    : { socketMode: true, appToken: env.SLACK_APP_TOKEN }),
  clientOptions: { slackApiUrl: env.SLACK_API_URL },
});
const stdin = createInterface({ input: process.stdin })[Symbol.asyncIterator]();

app.command(`/${env.APP_NAME}`, async ({ ack, client, command }) => {
  await ack();
  await client.views.open({ trigger_id: command.trigger_id, view: modal });
});

app.view("declare", async ({ ack, client, view, body }) => {
  const { values } = view.state;
  const name = values.channel.name.value;
  if (!name.startsWith("inc-"))
    return ack({
      response_action: "errors",
      errors: { channel: "Start the name with inc-" },
    });
  await ack();
  const channel = (await client.conversations.create({ name })).channel.id;
  const group = (await client.usergroups.list()).usergroups.find(
    (g) => g.handle === "oncall",
  );
  const responders = (
    await client.usergroups.users.list({ usergroup: group.id })
  ).users;
  await client.conversations.invite({
    channel,
    users: [body.user.id, ...responders].join(","),
  });
  const text = `${values.severity.level.selected_option.value} declared`;
  const accessory = {
    type: "button",
    action_id: "acknowledge",
    text: { type: "plain_text", text: "Acknowledge" },
  };
  const blocks = [
    { type: "section", text: { type: "mrkdwn", text }, accessory },
  ];
  await client.chat.postMessage({ channel, text, blocks });
});

app.action("acknowledge", async ({ ack, respond, body }) => {
  await ack();
  await respond({
    text: `Acknowledged by ${body.user.username}`,
    replace_original: true,
  });
});

app.event("app_mention", async ({ client, event, context }) => {
  const { channel, thread_ts = event.ts } = event;
  await client.assistant.threads.setStatus({
    channel_id: channel,
    thread_ts,
    status: "is reading the logs",
  });
  await stdin.next(); // the test decides when the reply continues
  const recipient = {
    recipient_user_id: event.user,
    recipient_team_id: context.teamId,
  };
  const stream = client.chatStream({
    channel,
    thread_ts,
    ...recipient,
    buffer_size: 1,
  });
  for (const word of ["The", "disk", "is"])
    await stream.append({ markdown_text: `${word} ` });
  await stdin.next();
  await stream.append({ markdown_text: "full on " });
  await stream.stop({ markdown_text: "db-1." });
});

app
  .start(env.PORT && { host: "127.0.0.1", port: Number(env.PORT) })
  .then(() => console.log("started"));
