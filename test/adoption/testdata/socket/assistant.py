"""An assistant for TestSlackFrameworks. The environment sets its tokens and SLACK_API_URL."""

import os
import threading

from slack_bolt import App, Assistant
from slack_bolt.adapter.socket_mode import SocketModeHandler

assert os.environ["SLACK_API_URL"].startswith("http://127.0.0.1:")
app = App()
assistant = Assistant()


@assistant.thread_started
def greet(say, set_suggested_prompts):
    set_suggested_prompts(prompts=["what is up?"])
    say("welcome")


@assistant.user_message
def answer(payload, say, say_stream, set_status, set_title, get_thread_context, save_thread_context):
    set_title(payload["text"])
    set_status("is thinking")
    if payload["text"] == "remember":
        save_thread_context({"channel_id": "C1"})
        assert get_thread_context().channel_id == "C1"
        say("remembered")
        return
    stream = say_stream()
    stream.append(markdown_text="you asked: ")
    stream.stop(markdown_text=payload["text"])


app.use(assistant)
SocketModeHandler(app).connect()
print("connected", flush=True)
threading.Event().wait()
