"""Calls Parley's Slack-compatible API with an unmodified slack_sdk. See slack_test.go."""

import os
import time
import urllib.request

from slack_sdk import WebClient, WebhookClient
from slack_sdk.errors import SlackApiError


class CheckingClient(WebClient):
    """Fails if Parley warns of an argument, which the SDK would have added by itself."""

    def api_call(self, *args, **kwargs):
        response = super().api_call(*args, **kwargs)
        assert "unsupported_argument" not in response.get("warning", ""), response.data
        return response


token = os.environ["SLACK_BOT_TOKEN"]
client = CheckingClient(token=token, base_url=os.environ["SLACK_API_URL"])

assert client.api_test(marker="x")["args"]["marker"] == "x"
me = client.auth_test()
assert client.bots_info(bot=me["bot_id"])["bot"]["user_id"] == me["user_id"]
users = {u["name"]: u["id"] for page in client.users_list(limit=1) for u in page["members"]}
assert client.users_info(user=users["ann"])["user"]["is_owner"]

channel = next(c["id"] for page in client.conversations_list(limit=1, exclude_archived=True) for c in page["channels"] if c["name"] == "general")
client.conversations_join(channel=channel)
client.conversations_setTopic(channel=channel, topic="python")
assert client.conversations_info(channel=channel)["channel"]["topic"]["value"] == "python"
assert me["user_id"] in client.conversations_members(channel=channel)["members"]

blocks = [{"type": "section", "text": {"type": "mrkdwn", "text": "*python* blocks"}}]
ts = client.chat_postMessage(channel="#general", text="draft", blocks=blocks)["ts"]
client.chat_update(channel=channel, ts=ts, text="python", blocks=blocks)
client.reactions_add(channel=channel, timestamp=ts, name="tada")
message = client.conversations_history(channel=channel, latest=ts, inclusive=True, limit=1)["messages"][0]
blocks[0]["text"]["verbatim"] = False  # the default
assert (message["text"], message["blocks"], message["reactions"][0]["name"]) == ("python", blocks, "tada"), message
client.reactions_remove(channel=channel, timestamp=ts, name="tada")
client.chat_delete(channel=channel, ts=client.chat_postMessage(channel=channel, thread_ts=ts, text="deleted")["ts"])

content = b"a=b&c=%FF\xff\x00" * 200_000
client.files_upload_v2(channel=channel, thread_ts=ts, filename="größe.bin", content=content, initial_comment="file")
_, reply = client.conversations_replies(channel=channel, ts=ts)["messages"]
assert (reply["text"], reply["files"][0]["name"]) == ("file", "größe.bin"), reply
download = urllib.request.Request(reply["files"][0]["url_private"], headers={"Authorization": "Bearer " + token})
assert urllib.request.urlopen(download).read() == content

client.chat_postMessage(channel=client.conversations_open(users=[users["ann"]])["channel"]["id"], text="python direct")

assert client.team_info()["team"]["domain"] == "acme"
incident = client.conversations_create(name="python-incident", is_private=True)["channel"]["id"]
client.conversations_invite(channel=incident, users=[users["ann"], users["bob"]])
assert [c["id"] for c in client.users_conversations(user=users["bob"], types=["private_channel"], exclude_archived=True)["channels"]] == [incident]
scheduled = client.chat_scheduleMessage(channel=incident, post_at=int(time.time()) + 3600, text="later", blocks=blocks)["scheduled_message_id"]
client.chat_deleteScheduledMessage(channel=incident, scheduled_message_id=scheduled)
client.conversations_archive(channel=incident)
client.pins_add(channel=channel, timestamp=ts)
assert client.pins_list(channel=channel)["items"][0]["message"]["permalink"] == client.chat_getPermalink(channel=channel, message_ts=ts)["permalink"]

try:
    client.rtm_connect()
    raise AssertionError("rtm.connect succeeded")
except SlackApiError as e:
    assert e.response["error"] == "unknown_method"

sent = WebhookClient(os.environ["SLACK_WEBHOOK_URL"]).send(attachments=[{"color": "good", "text": "python webhook"}])
assert (sent.status_code, sent.body) == (200, "ok")
