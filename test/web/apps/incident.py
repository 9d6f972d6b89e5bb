"""An incident app for apps.test.ts. With PORT it uses HTTP, and otherwise Socket Mode."""

import json
import os
import pathlib
import sys
import threading
from wsgiref.simple_server import make_server

from slack_bolt import App
from slack_bolt.adapter.socket_mode import SocketModeHandler
from slack_bolt.adapter.wsgi import SlackRequestHandler

assert os.environ["SLACK_API_URL"].startswith("http://127.0.0.1:")
app = App()
modal = json.loads(pathlib.Path(__file__).with_name("modal.json").read_text())


@app.command("/" + os.environ["APP_NAME"])
def open_modal(ack, client, command):
    ack()
    client.views_open(trigger_id=command["trigger_id"], view=modal)


@app.view("declare")
def declare(ack, client, view, body):
    values = view["state"]["values"]
    name = values["channel"]["name"]["value"]
    if not name.startswith("inc-"):
        ack(response_action="errors", errors={"channel": "Start the name with inc-"})
        return
    ack()
    channel = client.conversations_create(name=name)["channel"]["id"]
    group = next(g for g in client.usergroups_list()["usergroups"] if g["handle"] == "oncall")
    responders = client.usergroups_users_list(usergroup=group["id"])["users"]
    client.conversations_invite(channel=channel, users=[body["user"]["id"], *responders])
    text = values["severity"]["level"]["selected_option"]["value"] + " declared"
    button = {"type": "button", "action_id": "acknowledge", "text": {"type": "plain_text", "text": "Acknowledge"}}
    blocks = [{"type": "section", "text": {"type": "mrkdwn", "text": text}, "accessory": button}]
    client.chat_postMessage(channel=channel, text=text, blocks=blocks)


@app.action("acknowledge")
def acknowledge(ack, respond, body):
    ack()
    respond(text="Acknowledged by " + body["user"]["username"], replace_original=True)


@app.event("app_mention")
def summarize(client, event, context):
    thread = event.get("thread_ts", event["ts"])
    client.assistant_threads_setStatus(channel_id=event["channel"], thread_ts=thread, status="is reading the logs")
    sys.stdin.readline()  # the test decides when the reply continues
    stream = client.chat_stream(
        channel=event["channel"],
        thread_ts=thread,
        recipient_user_id=event["user"],
        recipient_team_id=context.team_id,
        buffer_size=1,
    )
    for word in "The disk is".split():
        stream.append(markdown_text=word + " ")
    sys.stdin.readline()
    stream.append(markdown_text="full on ")
    stream.stop(markdown_text="db-1.")


if "PORT" in os.environ:
    server = make_server("127.0.0.1", int(os.environ["PORT"]), SlackRequestHandler(app))
    threading.Thread(target=server.serve_forever, daemon=True).start()
else:
    SocketModeHandler(app).connect()
print("started", flush=True)
threading.Event().wait()
