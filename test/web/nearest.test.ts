import type { Browser } from "playwright-core";
import { afterAll, beforeAll, expect, test } from "vitest";
import { until } from "./cluster";
import { Machines } from "./machines";
import { MobileNetwork } from "./mobile-network";
import { openBrowser, User } from "./user";

/** The cluster's URL leads to a distant region, and a machine that runs only an edge is near. */
const machines = new Machines();
const lines: MobileNetwork[] = [];
let browser: Browser;
let [url, nearUrl] = ["", ""];

async function distantUrl(): Promise<string> {
  const line = await new MobileNetwork(
    `http://127.0.0.1:${machines.at(0).port}`,
    100,
  ).open();
  line.set("slow");
  lines.push(line);
  return line.url;
}

beforeAll(async () => {
  await machines.allocate();
  machines.all.pop();
  [url, nearUrl] = [
    await distantUrl(),
    `http://127.0.0.1:${machines.at(1).port}`,
  ];
  machines.at(1).flags = [
    "--region",
    "near",
    "--roles",
    "edge",
    "--machine-url",
    nearUrl,
  ];
  await machines.start("--url", url, "--machine-url", await distantUrl());
  await until("both edges are listed", 60_000, async () =>
    (await (await fetch(`${url}/api/v1/edges`)).text()).includes(nearUrl),
  );
  browser = await openBrowser();
});

afterAll(async () => {
  await browser?.close();
  for (const line of lines) line.close();
  await machines.stop();
});

test("a page moves its socket and its requests to the nearest region", async () => {
  const ann = await User.create(browser);
  const moved = ann.page
    .waitForEvent("websocket", (socket) =>
      socket.url().startsWith(nearUrl.replace("http", "ws")),
    )
    .then((socket) =>
      socket.waitForEvent("framereceived", ({ payload }) =>
        String(payload).includes('"resumed"'),
      ),
    );
  await ann.signIn(await machines.link("ann", url));
  await moved;
  await ann.post("hello");
  await ann.sees("hello");
  await until("the post is acknowledged", 30_000, async () => {
    await ann.composer.press("ArrowUp");
    return (await ann.messages.getByRole("textbox").count()) > 1;
  });
  const edit = ann.page.waitForResponse(
    (response) => response.request().method() === "PATCH",
  );
  await ann.page.keyboard.type(" edited");
  await ann.page.keyboard.press("Enter");
  expect([new URL((await edit).url()).origin, (await edit).status()]).toEqual([
    nearUrl,
    200,
  ]);
  expect(new URL(ann.page.url()).origin).toBe(url);
  expect(ann.errors).toEqual([]);
});
