// A Chromium page on the lab whose address is the script's first argument.

import { createRequire } from "node:module";

const { chromium } = createRequire(import.meta.url)("playwright-core");

export const address = process.argv[2];
export const browser = await chromium.launch({
  executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium",
  args: ["--disable-gpu", "--disable-background-networking"],
});
export const page = await browser.newPage({
  viewport: { width: 1280, height: 900 },
  bypassCSP: true,
});
page.setDefaultTimeout(60_000);

/** Errors and warnings of the page, and what it loaded from other addresses. */
export const [complaints, elsewhere] = [[], []];
page.on(
  "console",
  (message) => ["error", "warning"].includes(message.type()) && complaints.push(message.text()),
);
page.on("pageerror", (error) => complaints.push(error.stack || String(error)));
page.on("request", (request) => request.url().startsWith(address) || elsewhere.push(request.url()));

/** Waits for the diagrams, which are drawn a frame later, and for the URL. */
export async function settle() {
  await page.evaluate(
    () =>
      new Promise((done) =>
        requestAnimationFrame(() =>
          setTimeout(() => requestAnimationFrame(() => setTimeout(done))),
        ),
      ),
  );
  await page.waitForFunction(() => watch.isPlaying() || address() === location.search);
}

/** Calls `act`, and waits until a run has been shown or refused. */
export async function after(act) {
  const before = await page.evaluate(() => {
    document.getElementById("refusal").hidden = true;
    return Number(document.body.dataset.shown ?? 0);
  });
  await act();
  const isShown = (before) =>
    document.body.dataset.shown > before || !document.getElementById("refusal").hidden;
  await page.waitForFunction(isShown, before);
  await settle();
}

/** Loads the page with a query. */
export async function open(query) {
  await page.goto(`${address}${query}`);
  await page.waitForFunction(() => document.body.dataset.shown > 0);
  await settle();
}

export const press = (name) => page.getByRole("button", { name, exact: true }).click();
export const text = (selector) => page.locator(selector).innerText();
