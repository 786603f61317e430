// node console.mjs ADDRESS PREFIX: uses the console at ADDRESS as a person would. Its cluster had a
// calm time, and then its quota filled up with keys under PREFIX, whose name tries to be markup.
// A `file:` address is a report of the same.

import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { address, browser, complaints, elsewhere, page, press, text } from "./session.mjs";

const prefix = process.argv[3];
const isReport = address.startsWith("file:");
const isLive = async () => (await page.getAttribute("body", "data-mode")) === "live";
const selection = () =>
  ["from", "to"].map((it) => Number(new URL(page.url()).searchParams.get(it)));
const axis = async () => JSON.parse(await page.locator(".plot script").textContent());

/** Calls `act`, and waits until the page shows the other period that this leads to. */
async function after(act) {
  const before = new URL(page.url()).search;
  await act();
  const isShown = (before) =>
    location.search !== before && document.body.dataset.shown === location.search;
  await page.waitForFunction(isShown, before);
}

async function showsTheIncidentAndKeepsNamesAsText() {
  assert.match(await text(".verdict"), /quota/);
  assert.ok((await text(".verdict")).includes(prefix), await text(".verdict"));
  assert.match(await text(".trouble >> nth=0"), /What to do:\s\w/);
  assert.equal(await page.locator(".members tbody tr").count(), 3);
  assert.equal(await page.locator(".role", { hasText: /^leader$/ }).count(), 1);
  assert.match(await text(".level:has(.bad)"), /Quota/);
  const { curves, heat } = await axis();
  for (const name of ["requests", "failed", "median", "messages", "minimum"]) {
    assert.ok(curves.find((curve) => curve.name === name).values.some(Boolean), name);
  }
  assert.ok(heat[0].some((row) => row.name === prefix));
  assert.equal(await page.locator("main img, main i[id], [onerror]").count(), 0);
}

async function readsValuesByKeyboard() {
  await page.locator(".plot").focus();
  await page.keyboard.press("End");
  const { count } = await axis();
  for (let left = count; left > 0 && !/failed: /.test(await text("#tip")); left--) {
    await page.keyboard.press("ArrowLeft");
  }
  assert.match(await text("#tip"), /failed: [\d.,]+\/s/);
  assert.equal(await page.textContent("#spoken"), await page.textContent("#tip"));

  await page.getByRole("button", { name: "bytes written" }).press("Enter");
  assert.match(await text(".heat:visible .key"), /B\/s/);
}

async function diagnosesTheSelectedPeriod() {
  // The first seconds with requests were calm.
  await page.locator(".plot").focus();
  const { from, step, curves } = await axis();
  const first = curves[0].values.findIndex(Boolean) + 1;
  await page.keyboard.press("Home");
  for (let place = 0; place < first; place++) await page.keyboard.press("ArrowRight");
  await after(() => page.keyboard.press("Shift+ArrowRight"));
  assert.deepEqual(selection(), [from + first * step, from + (first + 2) * step]);
  assert.doesNotMatch(await text(".troubles"), /quota/);
  assert.match(await text('[data-part="budget"]'), /minimum/);
  assert.ok(await page.locator(".selection").isVisible());
  assert.equal(await page.evaluate(() => document.activeElement.className), "plot");

  await after(() => page.getByRole("button", { name: /^Quota full/ }).first().press("Enter"));
  assert.match(await text(".troubles"), /quota/);
  const selected = selection();
  await page.reload();
  assert.deepEqual(selection(), selected);
  await after(() => press("Zoom in"));
  assert.ok((await axis()).from <= selected[0]);
  await after(() => page.keyboard.press("Escape"));
  assert.deepEqual(selection(), [0, 0]);

  const { x, y, width } = await page.locator(".overlay").boundingBox();
  await page.mouse.move(x + width * 0.2, y + 150);
  await page.mouse.down();
  await page.mouse.move(x + width * 0.7, y + 150);
  await after(() => page.mouse.up());
  const shown = await axis();
  const share = (selection()[1] - selection()[0]) / (shown.step * shown.count);
  assert.ok(Math.abs(share - 0.5) <= 2 / shown.count, `${share}`);
  await after(() => page.goBack());
}

async function updatesAndSaysWhenItCannot() {
  await page.goto(address);
  const period = await text(".period");
  await page.locator("summary").first().press("Enter");
  await page.locator(".chip").first().focus();
  await page.waitForFunction((old) => document.querySelector(".period").innerText !== old, period);
  assert.equal(await page.evaluate(() => document.activeElement.dataset.key), "disk-0");
  assert.equal(await page.locator("details").first().getAttribute("open"), null);

  // An update that waits for frozen members must not leave the old verdict as it was.
  const { promise: thawed, resolve: thaw } = Promise.withResolvers();
  await page.route("**/view*", (route) => thawed.then(() => route.continue()), { times: 1 });
  await page.locator(".view.overdue").waitFor();
  thaw();
  await page.locator(".view:not(.overdue)").waitFor();

  assert.deepEqual(complaints, []);
  await page.context().setOffline(true);
  await page.locator("#failure").waitFor();
  assert.equal(await text("#state"), "out of date");
  await page.context().setOffline(false);
  await page.locator("#failure").waitFor({ state: "hidden" });
  complaints.length = 0;
  await press("Pause");
  assert.equal(await text("#state"), "paused");
}

async function isAccessibleInBothThemesAndOnAPhone() {
  await page.addScriptTag({ path: createRequire(import.meta.url).resolve("axe-core") });
  for (const [colorScheme, width] of [
    ["light", 1280],
    ["dark", 390],
  ]) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize({ width, height: 900 });
    const { violations } = await page.evaluate(() => axe.run());
    assert.deepEqual(violations.map(({ id, nodes }) => `${id}: ${nodes[0].html}`), []);
    assert.ok((await page.evaluate(() => document.documentElement.scrollWidth)) <= width);
    const plot = await page.locator(".plot").boundingBox();
    assert.ok(plot.x + plot.width <= width, "the end of the period is in sight");
    const choices = await page.locator(".beside .joined").boundingBox();
    const key = await page.locator(".heat:visible .key").boundingBox();
    assert.ok(key.y >= choices.y + choices.height, "the key covers no button");
  }
}

/** The session ignores the page's policy, so that it can add axe. This page does not. */
async function runsOnlyItsOwnScript() {
  const strict = await browser.newPage();
  await strict.goto(address);
  await strict.locator('[data-measure][aria-pressed="true"]').waitFor();
  await assert.rejects(strict.addScriptTag({ content: "document.title = 'foreign'" }));
}

await page.context().setOffline(isReport);
await page.goto(address);
await showsTheIncidentAndKeepsNamesAsText();
await readsValuesByKeyboard();
if (!isReport) await diagnosesTheSelectedPeriod();
if (await isLive()) await updatesAndSaysWhenItCannot();
await isAccessibleInBothThemesAndOnAPhone();
await runsOnlyItsOwnScript();
assert.deepEqual([complaints, elsewhere], [[], []]);
await browser.close();
