// Uses the lab as a person would, in Chromium, and prints what it saw as JSON: node lab.mjs ADDRESS.
// It only looks; tests/lab.rs judges.

import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { after, browser, complaints, elsewhere, open, page, press, settle } from "./session.mjs";

const axe = readFileSync(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8");
const unfold = (name) => page.getByText(name, { exact: true }).click();

/** Sets each row to another value, alone, and says what the page shows then. */
async function turnDials() {
  const names = await page.evaluate(() =>
    [...document.querySelectorAll("[data-dial]")].map((row) => row.dataset.dial),
  );
  await page.evaluate(() =>
    document.querySelectorAll("#bench details").forEach((fold) => (fold.open = true)),
  );
  const dials = [];
  for (const name of names) {
    const read = () =>
      page.evaluate((name) => {
        const field = document.querySelector(`[data-dial="${name}"] [id]`);
        return field.type === "checkbox" ? field.checked : field.value;
      }, name);
    let wanted;
    await after(async () => {
      wanted = await page.evaluate((name) => {
        const field = document.querySelector(`[data-dial="${name}"] [id]`);
        if (field.type === "checkbox") field.click();
        else {
          if (field.tagName === "SELECT") {
            const other = [...field.options].find((option) => option.value !== field.value);
            field.value = other.value;
          } else {
            const [value, most] = [Number(field.value), Number(field.max)];
            const next =
              Number.isInteger(value) && most > 1
                ? value + (Number(field.step) || 1)
                : Math.min(most, value + 0.1);
            field.value = next > most ? value - 1 : next;
          }
          field.dispatchEvent(new Event("change"));
        }
        return field.type === "checkbox" ? field.checked : field.value;
      }, name);
    });
    const refused = await page.evaluate(() => {
      const line = document.getElementById("refusal");
      return line.hidden ? null : line.textContent;
    });
    dials.push({ name, wanted, shown: await read(), refused, address: page.url() });
    await after(() => page.evaluate(() => go("")));
  }
  return dials;
}

/** Adds the death of the leader to the time line, drags it, and takes it away again. */
async function trouble() {
  await open("?scenario=simple-2");
  await page.evaluate(() => watch.seek(12_000_000));
  await after(() => page.locator("#troubles select").selectOption({ label: "crash leader" }));
  const pill = page.locator(".lanes button");
  const time = () =>
    page.evaluate(() => JSON.parse(new URLSearchParams(location.search).get("events"))[0].time);
  const first = await time();
  await pill.scrollIntoViewIfNeeded();
  const box = await pill.boundingBox();
  await after(async () => {
    await page.mouse.move(box.x + 20, box.y + 10);
    await page.mouse.down();
    await page.mouse.move(box.x + 70, box.y + 10, { steps: 3 });
    await page.mouse.move(box.x + 120, box.y + 10, { steps: 3 });
    await page.mouse.up();
  });
  await page.waitForFunction(() => running == null);
  await settle();
  const moved = await time();
  const events = await page.locator("#space_time select").last().textContent();
  await after(() => page.getByRole("button", { name: "Remove" }).click());
  return { moved_s: moved - first, events, left: await page.locator(".lanes button").count() };
}

/** Forks the run, changes a setting from there on, and undoes it. */
async function fork() {
  await open("?scenario=simple-2");
  await page.evaluate(() => watch.seek(12_000_000));
  await after(() => page.locator("#fork").click());
  await unfold("All settings");
  await after(() => page.locator("#dial-fan_out").selectOption("star"));
  await page.locator("#changes").waitFor();
  const diagrams = await page.locator("#diagrams section").count();
  const changes = await page.locator("#changes").textContent();
  await after(() => page.getByRole("button", { name: "Undo the fork" }).click());
  return { diagrams, changes, undone: await page.locator("#diagrams section").count() };
}

async function turnFinding() {
  await open("?scenario=simple-2&profile=textbook");
  await unfold("Ways to send fewer messages");
  await page.locator("#suggestions li", { hasText: "an estimated" }).first().waitFor();
  await after(() => page.locator("#suggestions button").first().click());
  await page.locator("#promised").waitFor();
  return page.locator("#promised").textContent();
}

async function follow() {
  await open("?scenario=simple-2");
  await page.evaluate(() => watch.seek(12_000_000));
  await page.getByRole("button", { name: "Follow a request" }).click();
  return page.locator("#told").innerText();
}

/** Plays the run for two seconds. */
async function play(link) {
  await open(link);
  await page.evaluate(() => watch.seek(12_000_000));
  const before_us = await page.evaluate(() => watch.moment());
  await press("Play");
  const frames = await page.evaluate(
    () =>
      new Promise((done) => {
        const [start, times] = [performance.now(), []];
        const next = (now) => {
          times.push(now);
          if (now - start < 2000) requestAnimationFrame(next);
          else done(Math.round((1000 * (times.length - 1)) / (times.at(-1) - times[0])));
        };
        requestAnimationFrame(next);
      }),
  );
  const later_us = await page.evaluate(() => watch.moment());
  await press("Pause");
  return { frames, before_us, later_us };
}

/** Moves a slider fifty times, as a hand does, and says how long the redraws took. */
async function move() {
  await open("?scenario=simple-2");
  await unfold("All settings");
  await page.evaluate(() => performance.clearMeasures());
  const slider = page.locator("[data-dial=linger_us] input[type=range]");
  for (let step = 0; step < 50; step += 1) {
    await after(() => slider.fill(String(200 + 8 * step)));
    await page.waitForTimeout(80);
  }
  const times = await page.evaluate(() =>
    performance.getEntriesByName("redraw").map((redraw) => redraw.duration),
  );
  times.sort((one, other) => one - other);
  const at = (share) => Math.round(times[Math.floor((times.length - 1) * share)]);
  return { median: at(0.5), p99: at(0.99), count: times.length };
}

/** Serious faults that axe finds, in both themes. */
async function accessibility() {
  const found = [];
  const links = [
    "?lesson=commit&step=4",
    "?scenario=crash-3",
    "?scenario=crash-3&against=seed%3D2&replicas=3",
  ];
  for (const [link, colorScheme] of links.flatMap((link) => [
    [link, "dark"],
    [link, "light"],
  ])) {
    await page.emulateMedia({ colorScheme });
    await open(link);
    await page.waitForTimeout(800);
    await page.evaluate(axe);
    const results = await page.evaluate(() => window.axe.run());
    for (const { id, impact, nodes } of results.violations) {
      if (["serious", "critical"].includes(impact))
        found.push(`${id}: ${nodes.map((node) => node.html.slice(0, 120)).slice(0, 3)}`);
    }
  }
  return found;
}

/** Where the page is wider than a small screen. */
async function narrow() {
  await page.setViewportSize({ width: 390, height: 844 });
  const wide = [];
  for (const link of [
    "?scenario=crash-3",
    "?scenario=wan&against=seed%3D2",
    "?replicas=21",
    "?lesson=budget&step=4",
  ]) {
    await open(link);
    await page.waitForTimeout(500);
    const beyond = await page.evaluate(() => document.documentElement.scrollWidth - innerWidth);
    if (beyond > 0) wide.push(`${link}: ${beyond}`);
  }
  return wide;
}

try {
  await open("?scenario=simple-2");
  const dials = await turnDials();
  const seen = {
    dials,
    trouble: await trouble(),
    fork: await fork(),
    finding: await turnFinding(),
    followed: await follow(),
  };
  const [played, many] = [await play("?scenario=simple-2"), await play("?replicas=21")];
  const redraws_ms = await move();
  const frames = { "5 replicas": played.frames, "21 replicas": many.frames };
  Object.assign(seen, { played, frames, redraws_ms, accessibility: await accessibility() });
  const too_wide = await narrow();
  console.log(JSON.stringify({ ...seen, too_wide, complaints, elsewhere }));
} finally {
  await browser.close();
}
