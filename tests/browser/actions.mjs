// node actions.mjs ADDRESS: crashes, restarts, isolates and reconnects servers in any order. No action
// may change the past, and each must act on the server that was clicked.

import assert from "node:assert/strict";
import { after, browser, complaints, open, page, press, text } from "./session.mjs";

const seek = (ms) => page.evaluate((ms) => watch.seek(ms * 1000), ms);

async function roleAt(rank, ms) {
  await seek(ms);
  return page.locator(`.node[data-rank="${rank}"] .role`).textContent();
}

/** The messages that were sent before a moment, and the servers' states at every tenth of it. */
const past = (ms) =>
  page.evaluate((until) => {
    const run = watch.run();
    const moments = Array.from({ length: 10 }, (_, tenth) => ((tenth + 1) * until) / 10 - 1);
    const sent = run.report.space_time.messages.filter(([at]) => at < until);
    return [
      sent.map((message) => message.slice(0, 3)),
      moments.map((at) => run.ranks.map((rank) => run.state(rank, at))),
    ];
  }, ms * 1000);

async function act(name, rank, ms) {
  await page.evaluate(() => watch.pause());
  await seek(ms);
  const before = await past(ms);
  await page.locator(`.node[data-rank="${rank}"] .body`).click();
  await after(() => press(name));
  await page.evaluate(() => watch.pause());
  assert.deepEqual(await past(ms), before, `${name} ${rank} at ${ms} in ${page.url()}`);
}

const checks = {
  async "a healed server follows its leader again"() {
    await open("?scenario=simple-2");
    await act("Isolate", 0, 8000);
    await act("Reconnect", 0, 15000);
    assert.equal(await roleAt(0, 25000), "follower");
  },

  async "a restart revives the server that was clicked"() {
    await open("?lesson=majority&step=4");
    await act("Restart", 0, 3100);
    const roles = [await roleAt(0, 4000), await roleAt(1, 4000), await roleAt(4, 4000)];
    assert.deepEqual(roles, ["follower", "crashed", "crashed"]);
  },

  async "a run passes although its leader crashes and restarts"() {
    await open("?scenario=simple-2");
    await act("Crash", 2, 8000);
    await act("Restart", 2, 15000);
    assert.equal(await roleAt(2, 25000), "follower");
    assert.equal(await page.locator("#outcome.bad").count(), 0, await text("#outcome"));
  },

  async "a fault can be moved to before the first request"() {
    await open("?scenario=simple-2");
    await act("Crash", 2, 12000);
    await page.getByRole("button", { name: /^crash at/ }).click();
    await page.getByRole("spinbutton", { name: "time, ms", exact: true }).fill("3000");
    await after(() => page.keyboard.press("Enter"));
    assert.equal(await roleAt(2, 3100), "crashed");
  },

  async "a server that an event has cut off can be reconnected"() {
    await open("?lesson=lease&step=4");
    await act("Reconnect", 2, 11010);
    assert.deepEqual(await page.evaluate(() => watch.run().cutOff(11_200_000)), []);
  },

  async "the other servers of a reconnected one's side stay cut off"() {
    await open("?lesson=two-leaders&step=2");
    const ms = Math.ceil((await page.evaluate(() => watch.moment())) / 1000) + 10;
    const cutOff = () => page.evaluate((at) => watch.run().cutOff(at), (ms + 5) * 1000);
    const [rank, ...others] = await cutOff();
    assert.ok(others.length > 0);
    await act("Reconnect", rank, ms);
    assert.deepEqual(await cutOff(), others);
  },

  async "a server of the compared run shows its own state, and offers no action"() {
    await open("?scenario=simple-2&requests=50&against=requests%3D50");
    await seek(8000);
    await page.locator('.ring:last-child .node[data-rank="0"] .body').click();
    await after(() => press("Crash"));
    await seek(9000);
    await page.locator('.ring:first-child .node[data-rank="0"] .body').click();
    assert.doesNotMatch(await text("#details h3"), /crashed/);
    assert.equal(await page.locator("#details button").count(), 0);
  },

  async "a fault from the timeline begins at the clock, also before the first request"() {
    await open("?scenario=simple-2&requests=50");
    await page.evaluate(() => watch.pause());
    await seek(3000);
    const before = await past(3000);
    const add = page.getByLabel("add a fault");
    await after(() => add.selectOption({ label: "crash leader" }));
    assert.deepEqual(await past(3000), before);
    const roles = await page.evaluate(() => {
      const run = watch.run();
      return run.ranks.map((rank) => run.state(rank, 3_200_000).role);
    });
    assert.ok(roles.includes("crashed"), `${roles}`);

    const field = page.getByLabel("time, ms", { exact: true });
    await field.fill("");
    await field.press("Enter");
    assert.equal(await field.inputValue(), "3000");
  },

  async "seeded actions hit their servers"() {
    let seed = 7;
    const below = (limit) => (seed = (seed * 48271) % 2147483647) % limit;
    await open("?scenario=crash-3&requests=100");
    for (let ms = 1500; ms < 26000; ms += 1500 + below(2000)) {
      const rank = below(5);
      const isDown = (await roleAt(rank, ms)) === "crashed";
      const isCut = await page.evaluate((at) => watch.run().cutOff(at), ms * 1000);
      const link = isCut.includes(rank) ? "Reconnect" : "Isolate";
      const name = isDown ? "Restart" : ["Crash", link][below(2)];
      await act(name, rank, ms);
      assert.equal((await roleAt(rank, ms + 5)) === "crashed", name === "Crash", page.url());
    }
  },

  async "a long heartbeat moves the timeout, and the frontier follows"() {
    await open("?scenario=simple-2&requests=50&lifetime=5");
    await page.locator("#dial-heartbeat_interval_us").fill("2000");
    await after(() => page.keyboard.press("Enter"));
    assert.ok(await page.locator("#refusal").isHidden(), await text("#refusal"));
    await page.locator("#frontier").scrollIntoViewIfNeeded();
    await page.locator("#frontier figure").waitFor();
    assert.match(await text("#frontier"), /heartbeat/);
  },
};

try {
  for (const [name, check] of Object.entries(checks)) {
    await check().catch((error) => complaints.push(`${name}: ${error.stack}`));
  }
  assert.ok(complaints.length === 0, complaints.join("\n"));
} finally {
  await browser.close();
}
