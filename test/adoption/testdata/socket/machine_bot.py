"""A Slack Machine plugin for TestSlackFrameworks. The environment sets its tokens and SLACK_API_URL."""

import asyncio
import functools
import os

from machine import Machine
from machine.plugins.base import MachineBasePlugin
from machine.plugins.decorators import action, command, modal, modal_closed, process, respond_to
from machine.settings import import_settings
from slack_sdk.web.async_client import AsyncWebClient

# Slack Machine has no setting for the URL, so change the default of the SDK's client.
url = os.environ["SLACK_API_URL"]
assert url.startswith("http://127.0.0.1:")
AsyncWebClient.__init__ = functools.partialmethod(AsyncWebClient.__init__, base_url=url)
assert AsyncWebClient().base_url == url


def plain(text):
    return {"type": "plain_text", "text": text}


BUTTON = {"type": "actions", "block_id": "b", "elements": [{"type": "button", "action_id": "go", "text": plain("Go")}]}
SIZES = {"type": "radio_buttons", "action_id": "size", "options": [{"text": {"type": "mrkdwn", "text": "Large"}, "value": "large"}]}
FORM = {
    "type": "modal",
    "callback_id": "order",
    "title": plain("Order"),
    "submit": plain("Send"),
    "notify_on_close": True,
    "blocks": [{"type": "input", "block_id": "b", "label": plain("Size"), "element": SIZES}],
}


class Orders(MachineBasePlugin):
    @respond_to("^menu$")
    async def menu(self, message):
        await message.say(f"choose, {message.sender.name}", blocks=[BUTTON])

    @process("app_home_opened")
    async def home(self, event):
        await self.web_client.views_publish(user_id=event["user"], view={"type": "home", "blocks": [BUTTON]})

    @action(action_id="go")
    async def clicked(self, click):
        await self.say("#machine", f"clicked in a {click.payload.container.type}")

    @command("/order")
    async def order(self, run):
        await run.open_modal(FORM)

    @modal("order")
    async def submitted(self, form):
        await self.say("#machine", "ordered " + form.view.state.values["b"]["size"].selected_option.value)

    @modal_closed("order")
    async def closed(self, form):
        await self.say("#machine", f"canceled by {form.user.name}")


settings, _ = import_settings()
settings.update({name: os.environ[name] for name in ("SLACK_BOT_TOKEN", "SLACK_APP_TOKEN")})
settings.update(PLUGINS=["__main__.Orders"], LOGLEVEL="INFO")
asyncio.run(Machine(settings).run())
