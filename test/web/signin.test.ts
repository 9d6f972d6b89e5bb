import { spawn } from "node:child_process";
import { createHmac } from "node:crypto";
import { once } from "node:events";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { Browser, Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, expect, test, vi } from "vitest";
import { defects } from "./axe";
import { Cluster, parley, until } from "./cluster";
import { IdentityProvider } from "./identity-provider";
import { openBrowser, User } from "./user";

const cluster = new Cluster();
const provider = new IdentityProvider();
const timeout = 30_000;
const password = "plum kettle orbit lantern";
let browser: Browser;
let origin = "";
let users: User[] = [];

vi.setConfig({ testTimeout: 8 * timeout });

beforeAll(async () => {
  await Promise.all([
    cluster.start("--regions", "eu"),
    openBrowser().then((b) => (browser = b)),
  ]);
  origin = cluster.edge("eu");
  const { redirect_uri } = JSON.parse(await sso("show", "-o", "json")) as {
    redirect_uri: string;
  };
  await provider.open(redirect_uri);
  const client = [
    "--client-id",
    provider.clientId,
    "--client-secret",
    provider.clientSecret,
  ];
  await sso(
    "set",
    "--issuer",
    provider.issuer,
    ...client,
    "--label",
    "Acme ID",
    "--join-domain",
    "acme.test",
  );
});

afterEach(async () => {
  const done = users;
  users = [];
  await Promise.all(done.map((user) => user.context.close()));
  expect(done.flatMap((user) => user.errors)).toEqual([]);
});

afterAll(async () => {
  await browser?.close();
  provider.close();
  await cluster.stop();
});

const sso = (...args: string[]) =>
  cluster.run("sso", ...args, "--workspace", "acme");
const button = (page: Page, name: string | RegExp) =>
  page.getByRole("button", { name, exact: true });
const heading = (page: Page, name: string | RegExp) =>
  page.getByRole("heading", { name }).waitFor();
const signedIn = (page: Page) =>
  page.getByRole("navigation", { name: "Channels" }).waitFor();
const check = async (page: Page, name: string) =>
  expect.soft(await defects(page, name), name).toEqual([]);

async function visit(path: string, phone = false): Promise<Page> {
  const user = await User.create(browser);
  users.push(user);
  await user.page.emulateMedia({ reducedMotion: "reduce" }); // axe must not see colors in transition
  if (phone) await user.page.setViewportSize({ width: 360, height: 740 });
  await user.page.goto(origin + path);
  return user.page;
}

/** Types a line into the field that the page has focused, as a keyboard user does. */
async function enter(page: Page, label: string, text: string, key = "Enter") {
  await page
    .getByLabel(label, { exact: true })
    .and(page.locator(":focus"))
    .waitFor();
  await page.keyboard.insertText(text);
  await page.keyboard.press(key);
}

async function enterPassword(page: Page, login: string, secret: string) {
  await enter(page, "Email address or username", login, "Tab");
  await enter(page, "Password", secret);
}

/** Waits for an email that matches a pattern, and returns the match. */
async function mailed(pattern: RegExp): Promise<string> {
  let found = "";
  await until("the email arrives", timeout, () => {
    const folder = join(cluster.dir, "mail");
    const mail = existsSync(folder)
      ? readdirSync(folder).map((name) =>
          readFileSync(join(folder, name), "utf8"),
        )
      : [];
    const decoded = mail
      .join("\n")
      .replace(/=\r?\n/g, "")
      .replaceAll("=3D", "="); // quoted-printable
    found = pattern.exec(decoded)?.[0] ?? "";
    return !!found;
  });
  return found;
}

async function invite(emails: string): Promise<string> {
  const { invitations } = await cluster.admin<{
    invitations: { token: string }[];
  }>("invitations", { emails });
  return `/#invite=${invitations[0]?.token}`;
}

async function accept(page: Page, name: string) {
  await enter(page, "Full name", name, "Tab");
  await page.getByLabel("Password", { exact: true }).focus();
  await enter(page, "Password", password);
}

async function setPolicy(policy: {
  require_sso: boolean;
  require_second_factor: boolean;
}) {
  const { token } = JSON.parse(
    await cluster.run(
      "workspace",
      "token",
      "acme",
      "--role",
      "admin",
      "-o",
      "json",
    ),
  );
  const init = {
    method: "PUT",
    headers: { Authorization: `Bearer ${token}` },
    body: JSON.stringify(policy),
  };
  expect(
    (await fetch(`${origin}/api/v1/admin/sign_in_policy`, init)).status,
  ).toBe(200);
}

/** Computes an RFC 6238 code. A step of 1 gives the next code, since the server accepts each only once. */
function totp(secret: string, step = 0): string {
  const bits = [...secret].map((c) =>
    "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567".indexOf(c).toString(2).padStart(5, "0"),
  );
  const key = Buffer.from(
    (bits.join("").match(/.{8}/g) ?? []).map((byte) => parseInt(byte, 2)),
  );
  const counter = Buffer.alloc(8);
  counter.writeBigUInt64BE(BigInt(Math.floor(Date.now() / 30_000) + step));
  const mac = createHmac("sha1", key).update(counter).digest();
  return String(
    (mac.readUInt32BE(mac.readUInt8(19) & 15) & 0x7fffffff) % 1e6,
  ).padStart(6, "0");
}

/** Enrolls an authenticator on the page that shows the QR code, and returns its secret and the recovery codes. */
async function enroll(page: Page, screen: string) {
  const secret = await page
    .getByRole("textbox", { name: "Setup key" })
    .inputValue();
  await check(page, `${screen}-enroll`);
  await enter(page, "Authentication code", totp(secret));
  const list = page.getByRole("list", { name: "Recovery codes" });
  await list.waitFor();
  const codes = await list.getByRole("listitem").allInnerTexts();
  await check(page, `${screen}-codes`);
  await button(page, "I’ve saved the codes").click();
  return { secret, codes };
}

async function openPreferences(page: Page) {
  await button(page, "Menu").click();
  await page.getByRole("menuitem", { name: "Preferences" }).click();
}

test("a user accepts an invitation, adds a second factor, and signs in again when the session ends", async () => {
  const invitation = await invite("Pia@Example.test");
  const page = await visit(invitation);
  await heading(page, /^Join /);
  await check(page, "invitation");
  await accept(page, "Pia Park");
  await signedIn(page);
  expect(page.url()).not.toContain("#");

  await openPreferences(page);
  await button(page, "Set up: Two-factor authentication").click();
  await enter(page, "Current password", password);
  const { secret, codes } = await enroll(page, "security");
  await page.getByText(`${codes.length} left`).waitFor();
  await check(page, "security");

  const asked = `${origin}/w/acme?view=saved`;
  await page.goto(asked);
  await signedIn(page);
  await cluster.run("user", "sign-out", "pia", "--workspace", "acme");
  await page.getByText("Your session has ended").waitFor();
  await enterPassword(page, "PIA@example.test", "not my password at all");
  await page.getByRole("alert").waitFor();
  await check(page, "password");
  await enter(page, "Password", password);
  await enter(page, "Authentication code", "12345");
  await page.getByRole("alert").waitFor();
  await check(page, "second-factor");
  await enter(page, "Authentication code", totp(secret, 1));
  await signedIn(page);
  expect(page.url()).toBe(asked);

  await openPreferences(page);
  await button(page, "Turn off: Two-factor authentication").click();
  await enter(page, "Authentication or recovery code", codes[0] ?? "");
  await page.getByText("Two-factor authentication is off.").waitFor();
  await button(page, "Change: Password").click();
  await enter(page, "Current password", password, "Tab");
  await enter(page, "New password", `${password} 2`);
  await page.getByText("Your password is saved").waitFor();

  await page.goto(origin + invitation);
  await heading(page, "This invitation was already used");
});

test("a user who typed an address confirms it, and links single sign-on", async () => {
  const page = await visit(await invite(""));
  await page.getByLabel("Email address").fill("rae@example.test");
  await page.getByLabel("Full name").focus();
  await accept(page, "Rae");
  await signedIn(page);
  await openPreferences(page);
  await button(page, "Send link: rae@example.test").click();
  await page.getByText("A confirmation link is on its way").waitFor();
  await check(page, "unconfirmed-address");

  const phone = await visit(`/${await mailed(/#confirm=\S+/)}`, true);
  await enterPassword(phone, "rae", password);
  await heading(phone, "Confirm your email address");
  await check(phone, "confirm-address");
  await button(phone, "Confirm address").click();
  await phone.getByText("rae@example.test is confirmed").waitFor();

  await button(page, "Link account: Single sign-on").click();
  await check(page, "link-sso");
  await enter(page, "Current password", password);
  await page.getByLabel("Provider account").fill("unverified-rae@partner.test");
  await page.keyboard.press("Enter");
  await signedIn(page);
  await openPreferences(page);
  await page.getByText("Linked", { exact: true }).waitFor();
  await page.getByText("Confirmed", { exact: true }).waitFor();
});

test("a phone user enrolls a required second factor, and resets the password with a recovery code", async () => {
  await setPolicy({ require_sso: false, require_second_factor: true });
  const first = await visit(await invite("quinn@example.test"), true);
  await accept(first, "Quinn");
  const { codes } = await enroll(first, "phone");
  await signedIn(first);

  const page = await visit("/w/acme", true);
  await button(page, "Forgot your password?").click();
  await enter(page, "Email address", "quinn@example.test");
  await page.getByText("a link is on its way").waitFor();
  const link = await mailed(/#reset=[\w.]+/);
  await page.goto(`${origin}/${link}`);
  await heading(page, "Choose a new password");
  await check(page, "phone-reset");
  await enter(page, "New password", `another ${password}`);
  await button(page, "Use a recovery code").click();
  await enter(page, "Recovery code", codes[1] ?? "");
  await signedIn(page);
  await first.getByText("Your session has ended").waitFor();
  await check(first, "phone-password");

  await page.goto(`${origin}/${link}`);
  await heading(page, "This reset link doesn’t work");
});

test("single sign-on accepts an invitation across a move, and explains a refusal", async () => {
  await setPolicy({ require_sso: true, require_second_factor: false });
  const page = await visit(await invite("ida@partner.test"));
  await button(page, "Continue with Acme ID").click();
  await page.getByLabel("Provider account").fill("unverified@partner.test");
  await page.keyboard.press("Enter");
  await page
    .getByRole("alert")
    .getByText("this invitation is for ida@partner.test")
    .waitFor();
  await check(page, "sso-failed");

  await button(page, "Use a different account").click();
  await page.getByLabel("Provider account").fill("Ida@partner.test");
  await cluster.move(
    cluster.info.workspaces[0]?.cell === "eu-1" ? "eu-2" : "eu-1",
  );
  await page.keyboard.press("Enter");
  await signedIn(page);
  expect(await cluster.run("user", "list", "--workspace", "acme")).toMatch(
    /ida +Ida Provider/,
  );
});

test("a new colleague signs a terminal in with single sign-on, although a response is lost", async () => {
  const env = {
    ...process.env,
    PARLEY_CONFIG_DIR: join(cluster.dir, "config"),
  };
  const login = spawn(parley, ["login", origin, "--workspace", "acme"], {
    env,
    timeout: 4 * timeout,
  });
  const exited = once(login, "exit");
  let output = "";
  login.stderr.on("data", (data) => (output += data));
  await until("the terminal shows a code", timeout, () =>
    output.includes("Waiting"),
  );

  const page = await visit(/\/terminal\S+/.exec(output)?.[0] ?? "");
  let callback = "";
  // The cell uses the first authorization code, but its response is lost.
  await page.route(
    "**/sso/finish",
    async (route) => {
      callback = (route.request().postDataJSON() as { callback: string })
        .callback;
      await route.fetch();
      await route.abort();
    },
    { times: 1 },
  );
  await button(page, "Continue with Acme ID").click();
  await page.getByLabel("Provider account").fill("joe@acme.test");
  await page.keyboard.press("Enter");
  await heading(page, "Sign in a terminal");
  await check(page, "terminal");
  await enter(
    page,
    "Code",
    /\w{4}-\w{4}-\w{4}/.exec(output)?.[0].toLowerCase() ?? "",
  );
  expect(await exited).toEqual([0, null]);
  expect(output).toContain("as joe");

  await button(page, "Go to my workspaces").click();
  await openPreferences(page);
  await page.getByText(/^Terminal on /).waitFor();

  const other = await visit(callback.slice(origin.length));
  await other.getByText("started in another browser").waitFor();
});

test("a user chooses one of several workspaces, adds another, and signs out of it", async () => {
  const page = await visit("/");
  await enter(page, "Workspace", "nowhere");
  await page.getByText("no workspace with that name").waitFor();
  await check(page, "choose-workspace");
  await enter(page, "Workspace", " Globex ");
  await heading(page, "Sign in to Globex");

  const other =
    cluster.info.workspaces.find(({ slug }) => slug === "globex")?.users[0]
      ?.name ?? "";
  await button(page, "Use a sign-in link").click();
  await enter(
    page,
    "Sign-in link",
    (await cluster.run("user", "link", other, "--workspace", "globex")).trim(),
  );
  await button(page, "Sign in to Globex").click();
  await button(page, "Menu").click();
  await page
    .getByRole("menuitem", { name: "Sign in to another workspace" })
    .click();
  await enter(page, "Workspace", await cluster.link("ann"));
  await button(page, "Sign in to Acme").click();
  await page.getByRole("navigation", { name: "Workspaces" }).waitFor();
  await check(page, "two-workspaces");

  await button(page, "Menu").click();
  await page.getByRole("menuitem", { name: "Sign out" }).click();
  await page
    .getByRole("dialog")
    .getByRole("button", { name: "Sign out" })
    .click();
  await page.waitForURL(/\/w\/globex/);
  await signedIn(page);
  expect(await page.getByRole("dialog").count()).toBe(0);
});
