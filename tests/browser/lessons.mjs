// node lessons.mjs ADDRESS PROGRAM: opens each lesson by its link, lets it play to the end, and
// checks the captions and the drawing against the records of the run.

import assert from "node:assert/strict";
import { falseClaims } from "./claims.mjs";
import { rerun, windowOf } from "./records.mjs";
import { address, browser, complaints, open, page } from "./session.mjs";

/**
 * Runs in the page. Each frame takes a fifth of a second on the page's clock, so the test is quick
 * and does not depend on the machine. Notes each step as it looks in its last frame.
 */
function film() {
  const nextFrame = requestAnimationFrame;
  Object.assign(window, { steps: [], playedMs: 0 });
  window.requestAnimationFrame = (draw) =>
    nextFrame(() => {
      if (draw.length > 0) playedMs += 200;
      draw(playedMs);
      const caption = document.querySelector("#captions [aria-current]");
      if (!caption) return;
      const all = (selector) => [...document.querySelectorAll(`.ring:last-child ${selector}`)];
      const index = [...caption.parentNode.children].indexOf(caption);
      const labels = all(".arrow text[visibility=visible]");
      const boxes = labels.map((label) => label.getBoundingClientRect());
      // A box is a little higher than its letters.
      const covers = (one, other) =>
        one.left < other.right && other.left < one.right && Math.abs(one.y - other.y) < 10;
      steps[index] = {
        hasOverlap: boxes.some((one, at) => boxes.slice(at + 1).some((it) => covers(one, it))),
        shownMs: (steps[index]?.shownMs ?? 0) + (draw.length > 0 ? 200 : 0),
        caption: caption.innerText,
        to: watch.moment(),
        leaders: all(".leader").map((node) => Number(node.dataset.rank)),
        watched: all(".watched").length,
        hasDiagram: document.querySelector("#space_time svg") != null,
      };
    });
}

/** The false claims of the steps that were seen, if the lesson's link is changed by `alter`. */
async function check(lesson, seen, alter) {
  const load = (link) => link && rerun(process.argv[3], address, alter(link));
  const [own, other] = [await load(lesson.link), await load(lesson.against)];
  return seen.flatMap(({ caption, to, leaders }, index) => {
    const from = Math.round(lesson.steps[index].from_ms * 1000);
    const isOther = (sentence) =>
      other && sentence.toLowerCase().includes(lesson.sides[0].toLowerCase());
    const wrong = falseClaims(caption, (sentence) =>
      windowOf(isOther(sentence) ? other : own, from, to),
    );
    const led = windowOf(own, from, to).servers.flatMap(({ leads }, rank) => (leads ? [rank] : []));
    if (led.join() !== leaders.join()) wrong.push(`drawn as leaders: ${leaders}, not ${led}`);
    return wrong.map((line) => `${lesson.id}, step ${index + 1}: ${line}`);
  });
}

try {
  await page.addInitScript(film);
  await open("");
  const wrong = [];
  for (const lesson of await page.evaluate(() => catalogue.lessons)) {
    await open(`?lesson=${lesson.id}`);
    await page.waitForFunction(
      (count) => steps.length === count && !watch.isPlaying(),
      lesson.steps.length,
    );
    const [seen, playedMs] = await page.evaluate(() => [steps, playedMs]);
    assert.ok((await page.locator("#title").innerText()).startsWith(lesson.title));
    assert.ok(playedMs < 30_000, `${lesson.id} plays for ${playedMs} ms`);
    // The last caption stays. The others leave time to read 180 words a minute, and to look.
    for (const { caption, shownMs } of seen.slice(0, -1))
      assert.ok(shownMs > 700 + caption.split(" ").length * 333, `${shownMs} ms for: ${caption}`);
    assert.ok(
      seen.every((step) => step.watched > 0 && step.hasDiagram && !step.hasOverlap),
      lesson.id,
    );
    wrong.push(...(await check(lesson, seen, (link) => link)));
    const altered = (await check(lesson, seen, (link) => `${link}&seed=7&replicas=7`)).filter(
      (line) => line.includes("false:"),
    );
    assert.notDeepEqual(altered, [], `the captions of ${lesson.id} also fit another run`);
    console.log(
      `${lesson.id}: ${seen.length} captions, ${playedMs} ms; ${altered.length} false claims in an altered run`,
    );
  }
  assert.deepEqual([...wrong, ...complaints], []);
} finally {
  await browser.close();
}
