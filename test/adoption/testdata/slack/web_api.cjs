// Calls Parley's Slack-compatible API with an unmodified @slack/web-api. See slack_test.go.
const assert = require("node:assert/strict");
const { WebClient } = require("@slack/web-api");

// Fails if Parley warns of an argument, which the SDK would have added by itself.
class CheckingClient extends WebClient {
  async apiCall(method, options) {
    const response = await super.apiCall(method, options);
    assert(!response.warning?.includes("unsupported_argument"), `${method}: ${response.response_metadata.messages}`);
    return response;
  }
}

const token = process.env.SLACK_BOT_TOKEN;
const client = new CheckingClient(token, { slackApiUrl: process.env.SLACK_API_URL, retryConfig: { retries: 0 } });

async function all(method, member) {
  const items = [];
  for await (const page of client.paginate(method, { limit: 1 })) items.push(...page[member]);
  return items;
}

async function main() {
  const me = await client.auth.test();
  assert(me.response_metadata.scopes.includes("chat:write"));
  assert.equal((await client.bots.info({ bot: me.bot_id })).bot.user_id, me.user_id);
  const ann = (await all("users.list", "members")).find((u) => u.name === "ann").id;
  assert((await client.users.info({ user: ann })).user.is_owner);

  const channel = (await all("conversations.list", "channels")).find((c) => c.name === "general").id;
  await client.conversations.join({ channel });
  await client.conversations.setTopic({ channel, topic: "node" });
  assert.equal((await client.conversations.info({ channel })).channel.topic.value, "node");
  assert((await client.conversations.members({ channel })).members.includes(me.user_id));

  const blocks = [{ type: "section", text: { type: "mrkdwn", text: "*node* blocks" } }];
  const { ts } = await client.chat.postMessage({ channel: "#general", text: "draft", blocks });
  await client.chat.update({ channel, ts, text: "node", blocks });
  await client.reactions.add({ channel, timestamp: ts, name: "tada" });
  const [message] = (await client.conversations.history({ channel, latest: ts, inclusive: true, limit: 1 })).messages;
  blocks[0].text.verbatim = false; // the default
  assert.deepEqual([message.text, message.blocks, message.reactions[0].name], ["node", blocks, "tada"]);
  await client.reactions.remove({ channel, timestamp: ts, name: "tada" });
  await client.chat.delete({ channel, ts: (await client.chat.postMessage({ channel, thread_ts: ts, text: "deleted" })).ts });

  const content = Buffer.alloc(2_000_000, "\r\n--boundary\xff");
  const uploads = [
    { file: content, filename: "größe.bin" },
    { content: "größe", filename: "note.txt" },
  ];
  await client.files.uploadV2({ channel_id: channel, thread_ts: ts, initial_comment: "file", file_uploads: uploads });
  const [, reply] = (await client.conversations.replies({ channel, ts })).messages;
  assert.deepEqual([reply.text, ...reply.files.map((f) => f.name)], ["file", "größe.bin", "note.txt"]);
  const download = await fetch(reply.files[0].url_private, { headers: { Authorization: `Bearer ${token}` } });
  assert(content.equals(Buffer.from(await download.arrayBuffer())));

  await client.chat.postMessage({ channel: (await client.conversations.open({ users: ann })).channel.id, text: "node direct" });

  assert.equal((await client.team.info()).team.domain, "acme");
  const incident = (await client.conversations.create({ name: "node-incident", is_private: true })).channel.id;
  await client.conversations.invite({ channel: incident, users: ann });
  const later = await client.chat.scheduleMessage({ channel: incident, post_at: Math.floor(Date.now() / 1000) + 3600, text: "later", blocks });
  await client.chat.deleteScheduledMessage({ channel: incident, scheduled_message_id: later.scheduled_message_id });
  await client.conversations.archive({ channel: incident });
  await client.pins.add({ channel, timestamp: ts });
  const [pin] = (await client.pins.list({ channel })).items;
  assert.equal(pin.message.permalink, (await client.chat.getPermalink({ channel, message_ts: ts })).permalink);
  await assert.rejects(client.rtm.connect(), (e) => e.data.error === "unknown_method");

  const sent = await fetch(process.env.SLACK_WEBHOOK_URL, { method: "POST", body: JSON.stringify({ text: "node webhook" }) });
  assert.deepEqual([sent.status, await sent.text()], [200, "ok"]);
}

main().catch((e) => {
  console.error(e);
  process.exit(1);
});
