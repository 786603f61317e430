// node lab.mjs ADDRESS DIR: takes the pictures of the lab. NODE_PATH must lead to playwright-core.

import { browser, open, page } from "../../tests/browser/session.mjs";

const save = (name) => page.screenshot({ path: `${process.argv[3]}/${name}.png` });

for (const [name, query, width, height, colorScheme] of [
  ["lab-two-leaders", "?lesson=two-leaders&step=3", 1280, 760, "light"],
  ["lab-budget", "?lesson=budget&step=3", 1280, 780, "light"],
  ["lab-dark", "?lesson=leader-crash&step=4", 1280, 1300, "dark"],
  ["lab-phone", "?lesson=commit&step=2", 390, 844, "light"],
]) {
  await page.setViewportSize({ width, height });
  await page.emulateMedia({ colorScheme });
  await open(query);
  await save(name);
}

// The page after its first lesson, without a click.
await page.setViewportSize({ width: 1280, height: 720 });
await open("");
await page.waitForFunction(() => !watch.isPlaying());
await save("lab");
await browser.close();
