"""A Bolt bot for TestSocketMode. The environment sets its tokens and SLACK_API_URL."""

import os
import threading

from slack_bolt import App
from slack_bolt.adapter.socket_mode import SocketModeHandler

assert os.environ["SLACK_API_URL"].startswith("http://127.0.0.1:")
app = App()


@app.event("message")
def echo(event, say):
    # It would answer its own messages forever if Bolt did not recognize them.
    if event["text"].startswith("load"):
        os.write(1, f"received {event['text']}.\n".encode())
    else:
        say(f"echo {len(event['text'])}")


@app.event("app_mention")
def greet(event, say):
    say(f"hello <@{event['user']}>", thread_ts=event["ts"])


@app.event("reaction_added")
def thank(event, say):
    say(f"thanks for {event['reaction']}", channel=event["item"]["channel"])


@app.command("/python")
def command(ack, respond, command):
    ack(f"starting {command['text']}")
    respond(f"finished {command['text']}")


SocketModeHandler(app).connect()
print("connected", flush=True)
threading.Event().wait()
