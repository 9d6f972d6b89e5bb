import {
  execFileSync,
  spawn,
  type ChildProcessWithoutNullStreams,
} from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Browser } from "playwright-core";
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { Cluster, freePorts, until } from "./cluster";
import { act, button, dialog, gone, row, shot } from "./daily/feature";
import { openBrowser, User } from "./user";

/** Ann and Bob handle an incident with an app on each of Slack's Bolt frameworks, while their workspace moves. */
const cluster = new Cluster();
const sources = join(import.meta.dirname, "apps");
let browser: Browser;
let ann: User;
let bob: User;
let app: ChildProcessWithoutNullStreams | undefined;
let output = "";
let cell: string | undefined;

beforeAll(async () => {
  await Promise.all([
    cluster.start(),
    openBrowser().then((b) => (browser = b)),
  ]);
  cell = cluster.info.workspaces[0]?.cell;
  await cluster.admin("user_groups", {
    handle: "oncall",
    name: "On call",
    add_user_ids: [cluster.user("bob").id],
  });
  ann = await User.createSignedIn(browser, await cluster.link("ann", "eu"));
  bob = await User.createSignedIn(browser, await cluster.link("bob", "us"));
});

afterEach(async ({ task }) => {
  app?.kill("SIGKILL");
  if (task.result?.state === "fail") {
    console.error(
      `The app's output:\n${output}\nThe cluster's log:\n${cluster.log("dev")}`,
    );
    if (process.env.SHOTS)
      for (const [name, { page }] of Object.entries({ ann, bob }))
        await page.screenshot({
          path: join(
            process.env.SHOTS,
            `failed-${task.name.replace(/\W+/g, "-")}-${name}.png`,
          ),
        });
  }
  expect([...ann.errors.splice(0), ...bob.errors.splice(0)]).toEqual([]);
});

afterAll(async () => {
  await browser?.close();
  await cluster.stop();
});

async function createApp(name: string, port: number, socket: boolean) {
  const file = join(cluster.dir, `${name}.yaml`);
  const manifest = readFileSync(join(sources, "manifest.yaml"), "utf8")
    .replaceAll("APP_NAME", name)
    .replaceAll("APP_URL", `http://127.0.0.1:${port}/slack/events`)
    .replaceAll("APP_SOCKET", String(socket));
  writeFileSync(file, manifest);
  const created = await cluster.run(
    "app",
    "create",
    "--manifest",
    file,
    "--workspace",
    "acme",
    "-o",
    "json",
  );
  return JSON.parse(created) as {
    token: string;
    app_token: string;
    signing_secret: string;
  };
}

async function startApp(name: string, language: string, socket: boolean) {
  const engines = join(import.meta.dirname, "../../tools/engines/engines");
  const sdks = execFileSync(engines, ["path", "slack-clients"], {
    encoding: "utf8",
  }).trim();
  const port = await freePorts(1);
  const secrets = await createApp(name, port, socket);
  const env = {
    APP_NAME: name,
    NODE_PATH: join(sdks, "node_modules"),
    SLACK_API_URL: `${cluster.edge("eu")}/slack/api/`,
    SLACK_BOT_TOKEN: secrets.token,
    ...(socket
      ? { SLACK_APP_TOKEN: secrets.app_token }
      : { SLACK_SIGNING_SECRET: secrets.signing_secret, PORT: String(port) }),
  };
  const child =
    language === "Python"
      ? spawn(join(sdks, "python/bin/python"), [join(sources, "incident.py")], {
          env,
        })
      : spawn(process.execPath, [join(sources, "incident.cjs")], { env });
  app = child;
  output = "";
  for (const stream of [child.stdout, child.stderr])
    stream.on("data", (data) => (output += String(data)));
  await until("the app has started", 60_000, () =>
    output.includes("started\n"),
  );
  return () => child.stdin.write("\n");
}

async function moveToOtherRegion() {
  cell = cell === "us-1" ? "eu-1" : "us-1";
  await cluster.move(cell);
}

/** Repeats a step until its result shows, as a user would: on a slow machine, the app can miss Slack's 3 s limit. */
async function retry(
  what: string,
  step: () => Promise<void>,
  result: ReturnType<typeof dialog>,
) {
  await until(what, 90_000, async () => {
    if (!(await result.isVisible())) await step();
    await result.waitFor({ timeout: 10_000 });
    return true;
  });
}

test.for([
  { name: "pysocket", language: "Python", transport: "Socket Mode" },
  { name: "pyhttp", language: "Python", transport: "HTTP" },
  { name: "jssocket", language: "JavaScript", transport: "Socket Mode" },
  { name: "jshttp", language: "JavaScript", transport: "HTTP" },
])(
  "Bolt for $language over $transport",
  async ({ name, language, transport }) => {
    const continueReply = await startApp(
      name,
      language,
      transport === "Socket Mode",
    );
    const channel = `inc-${name}`;
    const look = async (user: User, screen: string) =>
      name === "pysocket" ? shot(user, `incident-${screen}`) : null;

    await ann.open("general");
    const field = dialog(ann).getByLabel("Channel name");
    await retry("the modal opens", () => ann.post(`/${name} now`), field);
    await field.fill(name);
    await dialog(ann).getByLabel("Critical").check();
    await moveToOtherRegion();
    const submit = () => button(dialog(ann), "Declare").click();
    await retry(
      "the app rejects the name",
      submit,
      dialog(ann).getByText("Start the name with inc-"),
    );
    expect(await field.inputValue()).toBe(name);
    await look(ann, "modal");
    await field.fill(channel);
    await retry("the group is invited", submit, bob.channel(channel));
    await gone(dialog(ann));

    await Promise.all([ann.open(channel), bob.open(channel)]);
    const acknowledge = button(
      row(bob.messages, "SEV-1 declared"),
      "Acknowledge",
    );
    await acknowledge.waitFor();
    await look(bob, "alert");
    await retry(
      "the alert is acknowledged",
      () => acknowledge.press("Enter"),
      row(ann.messages, "Acknowledged by bob"),
    );
    await gone(acknowledge);

    await act(row(ann.messages, "Acknowledged by bob"), "Reply in thread");
    const reply = ann.pane.getByRole("textbox");
    await reply.fill(`@${name} what happened?`);
    await reply.press("Enter");
    await ann.pane.getByText("is reading the logs").waitFor();
    continueReply();
    const answer = row(ann.pane, "The disk is");
    await answer.waitFor();
    await look(ann, "stream");
    await moveToOtherRegion();
    continueReply();
    await row(ann.pane, "The disk is full on db-1.").waitFor();
    expect(await answer.count()).toBe(1);
    expect(output).not.toMatch(/error|Traceback/i);
  },
);

test("chat.update sends an existing reply to the channel, and attaches a file to it", async () => {
  const scopes = ["chat:write", "chat:write.public", "files:write"];
  const { token } = await cluster.admin<{ token: string }>("bots", {
    name: "reporter",
    scopes,
  });
  const call = async (method: string, args: Record<string, string>) => {
    const response = await fetch(`${cluster.edge("eu")}/slack/api/${method}`, {
      method: "POST",
      body: new URLSearchParams({ token, ...args }),
    });
    const result = (await response.json()) as Record<
      "channel" | "ts" | "upload_url" | "file_id",
      string
    >;
    expect(result).toMatchObject({ ok: true });
    expect(result).not.toHaveProperty("warning");
    return result;
  };
  await ann.open("general");
  const { channel, ts: root } = await call("chat.postMessage", {
    channel: "general",
    text: "nightly run",
  });
  const { ts } = await call("chat.postMessage", {
    channel,
    thread_ts: root,
    text: "all checks passed",
  });
  await button(row(ann.messages, "nightly run"), /^1 reply/).click();
  const reply = row(ann.pane, "all checks passed");
  await reply.waitFor();

  await call("chat.update", { channel, ts, reply_broadcast: "true" });
  await reply.getByText("Also sent to the channel").waitFor();
  const copy = row(ann.messages, "all checks passed");
  await button(copy, /^Replied to a thread: nightly run/).waitFor();

  const upload = await call("files.getUploadURLExternal", {
    filename: "checks.txt",
    length: "2",
  });
  expect(
    (await fetch(upload.upload_url, { method: "POST", body: "ok" })).ok,
  ).toBe(true);
  await call("chat.update", { channel, ts, file_ids: upload.file_id });
  for (const message of [reply, copy])
    await message.getByText("checks.txt").waitFor();
  await shot(ann, "late-broadcast");
  await ann.page.reload();
  await reply.getByText("Also sent to the channel").waitFor();
  await copy.getByText("checks.txt").waitFor();
});
