// node benches/redraw.mjs ADDRESS...: the time from a slider's move to the redraw, for several
// running labs in alternating rounds. NODE_PATH must lead to playwright-core.

import { browser, page } from "../tests/browser/session.mjs";

const [ROUNDS, MOVES] = [6, 50];
const times = new Map(process.argv.slice(2).map((address) => [address, []]));

for (let round = 0; round < ROUNDS; round += 1) {
  for (const [address, all] of times) {
    await page.goto(`${address}?scenario=simple-2`);
    await page.waitForFunction(() => document.body.dataset.shown > 0);
    const slider = page.locator("[data-dial=drops] input[type=range]");
    for (let move = 1; move <= MOVES; move += 1) {
      await slider.fill(String(11 * (1 + (move % 5))));
      await page.waitForFunction(
        (count) => performance.getEntriesByName("redraw").length >= count,
        move,
      );
      await page.waitForTimeout(80);
    }
    all.push(
      ...(await page.evaluate(() =>
        performance.getEntriesByName("redraw").map(({ duration }) => duration),
      )),
    );
  }
}
for (const [address, all] of times) {
  all.sort((one, other) => one - other);
  const at = (share) => all[Math.floor(all.length * share)].toFixed(1);
  console.log(`${address}: median ${at(0.5)} ms, 99th percentile ${at(0.99)} ms`);
}
await browser.close();
