// An assistant for TestSlackFrameworks. The environment sets its tokens and SLACK_API_URL.
const assert = require("node:assert");
const { App, Assistant } = require("@slack/bolt");

const { SLACK_API_URL: slackApiUrl, SLACK_BOT_TOKEN: token, SLACK_APP_TOKEN: appToken } = process.env;
assert(slackApiUrl.startsWith("http://127.0.0.1:"));
const app = new App({ token, appToken, socketMode: true, clientOptions: { slackApiUrl } });

app.assistant(
  new Assistant({
    async threadStarted({ say, setSuggestedPrompts }) {
      await setSuggestedPrompts({ prompts: [{ title: "Status", message: "what is up?" }] });
      await say("welcome");
    },
    async userMessage({ message, say, sayStream, setStatus, setTitle, saveThreadContext }) {
      await setTitle(message.text);
      await setStatus("is thinking");
      if (message.text === "remember") {
        await saveThreadContext();
        await say("remembered");
        return;
      }
      const stream = sayStream();
      await stream.append({ markdown_text: "you asked: " });
      await stream.stop({ markdown_text: message.text });
    },
  }),
);

app.start().then(() => console.log("connected"));
