import { execFile, spawn, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { crc32 } from "node:zlib";
import type { Browser, Page } from "playwright-core";
import { afterAll, beforeAll, expect, test } from "vitest";
import { defects } from "./axe";
import { freePorts, parley, until } from "./cluster";
import { openBrowser, User } from "./user";

const run = promisify(execFile);
const dir = mkdtempSync(join(tmpdir(), "parley-web-"));
const data = join(dir, "data");
let server: ChildProcess;
let browser: Browser;
let link = "";

beforeAll(async () => {
  let output = "";
  server = spawn(parley, [
    "serve",
    "--data",
    data,
    "--url",
    `http://127.0.0.1:${await freePorts(1)}`,
  ]);
  for (const stream of [server.stdout, server.stderr])
    stream?.on("data", (chunk) => (output += String(chunk)));
  browser = await openBrowser();
  await until("parley serve is up", 90_000, () => {
    if (server.exitCode !== null)
      throw new Error(`parley serve exited:\n${output}`);
    return output.includes("Parley is up");
  });
  link = /\S+#setup=\S+/.exec(output)?.[0] ?? "";
});

afterAll(async () => {
  await browser?.close();
  if (server?.kill()) await once(server, "exit");
  rmSync(dir, { recursive: true });
});

function writeExport(): string {
  const members = ["U0IDA00001", "U0MAX00001"];
  const permalink =
    "https://acme.slack.com/archives/C0DEP00001/p1600000002000200?thread_ts=1600000001.000100";
  const files = {
    "users.json": [
      {
        id: members[0],
        name: "ida",
        profile: { real_name: "Ida Roth", email: "ida@example.com" },
      },
      {
        id: members[1],
        name: "max",
        profile: { real_name: "Max Holm", email: "max@example.com" },
      },
    ],
    "channels.json": [
      { id: "C0DEP00001", name: "deploys", members },
      { id: "C0GEN00001", name: "general", is_general: true, members },
    ],
    "dms.json": [{ id: "D0DIR00001", members }],
    "deploys/2020-09-13.json": [
      { user: members[0], ts: "1600000001.000100", text: "release 7" },
      {
        user: members[1],
        ts: "1600000002.000200",
        thread_ts: "1600000001.000100",
        text: "rolled back",
      },
    ],
    "general/2020-09-13.json": [
      {
        user: members[0],
        ts: "1600000003.000000",
        text: `see <${permalink}|the reason>`,
      },
    ],
    "D0DIR00001/2020-09-13.json": [
      { user: members[0], ts: "1600000004.000000", text: "lunch at noon?" },
    ],
  };
  writeFileSync(join(dir, "export.zip"), zip(files));
  return join(dir, "export.zip");
}

/** Returns an uncompressed ZIP archive of JSON files. */
function zip(files: Record<string, unknown>): Buffer {
  const words = (...values: number[]) =>
    Buffer.from(Uint32Array.from(values).buffer);
  let entries = Buffer.alloc(0);
  let index = Buffer.alloc(0);
  for (const [path, value] of Object.entries(files)) {
    const [name, body] = [
      Buffer.from(path),
      Buffer.from(JSON.stringify(value)),
    ];
    const header = Buffer.concat([
      Buffer.alloc(10),
      words(crc32(body), body.length, body.length, name.length),
    ]);
    const offset = words(entries.length);
    index = Buffer.concat([
      index,
      words(0x02014b50),
      Buffer.alloc(2),
      header,
      Buffer.alloc(10),
      offset,
      name,
    ]);
    entries = Buffer.concat([entries, words(0x04034b50), header, name, body]);
  }
  const counts = Object.keys(files).length * 0x10001;
  return Buffer.concat([
    entries,
    index,
    words(0x06054b50, 0, counts, index.length, entries.length),
    Buffer.alloc(2),
  ]);
}

const click = (page: Page, name: string) =>
  page.getByRole("button", { name, exact: true }).click();
const inGeneral = (page: Page) =>
  page.getByRole("textbox", { name: /^Message.*general/ }).waitFor();
const password = (page: Page) =>
  page.getByLabel("Password", { exact: true }).fill("a long enough passphrase");

test("the owner imports a Slack export and invites everyone, who find their history", async () => {
  const ida = await User.create(browser);
  const { page } = ida;
  await page.emulateMedia({ reducedMotion: "reduce" }); // axe must not measure colors during a transition
  await page.goto(link);
  await page.getByLabel("Workspace name").fill("Acme Inc.");
  await click(page, "Create workspace");
  await page.getByLabel("Full name").fill("Ida Roth");
  await page.getByLabel("Email address").fill("ida@example.com");
  await password(page);
  await click(page, "Create account");
  await inGeneral(page);

  await run(parley, [
    "import",
    "slack",
    writeExport(),
    "--workspace",
    "acme-inc",
    "--data",
    data,
  ]);
  await ida.sees("the reason");

  await page.goto(`${new URL(link).origin}/w/acme-inc/admin/members`);
  const rows = page
    .getByRole("list", { name: "Members", exact: true })
    .getByRole("listitem");
  await rows.filter({ hasText: "Ida Roth" }).waitFor();
  expect(await rows.count()).toBe(2);
  expect(await defects(page, "import-members")).toEqual([]);
  await page.getByLabel("Status").selectOption("Never signed in");
  await rows.filter({ hasText: "Ida Roth" }).waitFor({ state: "detached" });
  await rows
    .filter({ hasText: "Max Holm" })
    .getByText("Never signed in")
    .waitFor();
  await click(page, "Invite everyone");
  expect(await defects(page, "import-invite")).toEqual([]);
  await click(page, "Create invitations");
  const invitation = await page
    .getByRole("textbox", { name: "max@example.com" })
    .inputValue();

  const max = await User.create(browser);
  await max.page.goto(invitation);
  await password(max.page);
  await max.page.keyboard.press("Enter");
  await inGeneral(max.page);
  await max.page.getByRole("link", { name: "the reason" }).click();
  await max.pane.getByText("rolled back").waitFor();
  await max.page
    .getByRole("navigation", { name: "Direct messages" })
    .getByText("Ida Roth")
    .click();
  await max.sees("lunch at noon?");
  expect([...ida.errors, ...max.errors]).toEqual([]);
});
