// node newcomer.mjs ADDRESS: checks what a first visitor meets: words, keys, clicks, links and the
// layout on a phone.

import assert from "node:assert/strict";
import { after, browser, complaints, open, page, press, settle, text } from "./session.mjs";

const JARGON = `raft leader write majority candidate follower term replica client request commit log
  entry heartbeat lease promise floor burst quorum latency median percentile profile seed scenario knob
  append put campaign batch partition chain linger cluster sync linearizable µs`.split(/\s+/);

const query = () => new URL(page.url()).search;
const isPlaying = () => page.evaluate(() => watch.isPlaying());
const roleOf = (rank) => page.locator(`.node[data-rank="${rank}"] .role`).textContent();
const clickServer = (rank) => page.locator(`.node[data-rank="${rank}"] .body`).click();
const clickArrow = () => page.locator(".arrow .tip").first().click({ force: true });

/** Runs in the page: each visible text with the words that its paragraph or card defines. */
function visibleTexts(within) {
  const walker = document.createTreeWalker(document.querySelector(within), NodeFilter.SHOW_TEXT);
  const texts = [];
  while (walker.nextNode()) {
    const { parentElement: parent, data } = walker.currentNode;
    // The link to the next lesson asks what its word means.
    if (!parent.checkVisibility({ visibilityProperty: true }) || parent.closest("a.primary"))
      continue;
    const block = parent.closest(".dial, .figure") ?? parent.closest("p, li, .card");
    texts.push([
      data,
      [...(block?.querySelectorAll("dfn") ?? [])].map((word) => word.textContent).join(" "),
    ]);
  }
  return texts;
}

const checks = {
  async "the page opens with a lesson that plays"() {
    await open("");
    const first = await page.locator("#captions li").first().innerText();
    assert.equal(first, "Five servers must agree on every write. None of them is the leader yet.");
    await page.getByText(/Step [234] of 4/).waitFor();
    const visible = await page.locator("#bench label:visible").allInnerTexts();
    const ofRun = ["Replicas", "Requests", "Lost messages, %", "Delay, ms", "Profile"];
    assert.deepEqual(visible, ["Heartbeat, ms", "Batch wait, ms", ...ofRun]);
  },

  async "no word appears before it is explained"() {
    const [known, early] = [new Set(), []];
    const jargonIn = (text) =>
      JARGON.filter((word) => new RegExp(`(?<!\\w)${word}(s|ted)?\\b`, "i").test(text));
    async function read(within) {
      for (const [text, defined] of await page.evaluate(visibleTexts, within)) {
        jargonIn(defined).forEach((word) => known.add(word));
        early.push(
          ...jargonIn(text)
            .filter((word) => !known.has(word))
            .map((word) => `${word}: ${text}`),
        );
      }
    }
    for (const lesson of ["election", "commit", "majority", "leader-crash"]) {
      for (const step of [1, 2, 3, 4]) {
        await open(`?lesson=${lesson}&step=${step}`);
        for (const within of ["header", "#lesson", "#bench"]) await read(within);
      }
      await page.locator("#results").scrollIntoViewIfNeeded();
      await read("main");
    }
    assert.ok(known.size > 12);
    assert.deepEqual(early, []);
  },

  async "Tab reaches Play, Space plays and pauses, and arrows step"() {
    await open("?lesson=commit&step=1");
    for (let stop = 0; stop < 3; stop += 1) await page.keyboard.press("Tab");
    assert.equal(await page.evaluate(() => document.activeElement.id), "play");
    await page.keyboard.press("ArrowRight");
    assert.equal(await text("#progress"), "Step 2 of 4");
    await page.keyboard.press("ArrowLeft");
    assert.equal(await text("#progress"), "Step 1 of 4");
    for (const wanted of [true, false]) {
      await page.keyboard.press("Space");
      assert.equal(await isPlaying(), wanted);
    }
  },

  async "a shared link opens what the sender saw"() {
    const seen = async () => [
      await text("#cluster > #lesson"),
      await page.locator(".arrow").count(),
      await text("#space_time output"),
    ];
    const acts = {
      "a pause": async () => {
        await press("Play");
        await press("Pause");
      },
      "a message": clickArrow,
      "a server": () => clickServer(1),
      "a zoom": () => press("zoom out"),
      "a request": async () => {
        await press("Follow a request");
        await page.waitForFunction(() => !watch.isPlaying());
      },
      "a setting": () => after(() => page.locator("#dial-profile").selectOption("fast")),
    };
    for (const [name, act] of Object.entries(acts)) {
      await open("?lesson=commit&step=2");
      await act();
      await settle();
      const sent = await seen();
      await open(query());
      assert.deepEqual(await seen(), sent, `${name}: ${query()}`);
    }
  },

  async "a changed setting removes the captions, and Back restores them"() {
    await open("?lesson=election&step=3");
    await after(() => page.locator("[data-dial=replicas] [type=range]").fill("0"));
    assert.deepEqual(
      [await page.locator(".node").count(), await page.locator("#captions li").count()],
      [3, 0],
    );
    await after(() => page.goBack());
    assert.equal(await text("#progress"), "Step 3 of 4");
  },

  async "old and broken links open"() {
    await open("?scenario=crash-3&seed=7&set.linger_us=1500&against=seed%3D2");
    assert.equal(await page.title(), "crash-3, seed 7: Laconic lab");
    assert.equal(await page.locator("#dial-linger_us").inputValue(), "1.5");
    assert.equal(await page.locator("#diagrams figure svg svg").count(), 2);
    await open("?lesson=%3Cb%3E&step=x&at=-1&view=9-1&message=1e9");
    assert.match(await text("#intro"), /There is no lesson “<b>”/);
    await open("?lesson=commit&step=99&at=99999999&server=77");
    assert.equal(await text("#progress"), "Step 4 of 4");
  },

  async "a click on a message says why it was sent"() {
    await open("?lesson=election&step=2");
    await clickArrow();
    assert.match(await text("#details"), /From server 2 .*asks the others to elect it/s);
  },

  async "a click crashes, restarts or isolates a server"() {
    async function act(rank, name, thenMs) {
      await clickServer(rank);
      await after(() => press(name));
      await page.evaluate((ms) => watch.seek(ms * 1000), thenMs);
    }
    for (const rank of [2, 4]) {
      await open("?lesson=election&step=4");
      await act(rank, "Crash", 4000);
      assert.deepEqual([await roleOf(rank), await page.locator(".leader").count()], ["crashed", 1]);
      await act(rank, "Restart", 6000);
      assert.equal(await roleOf(rank), "follower");
    }
    await open("?lesson=election&step=4");
    await act(2, "Isolate", 4000);
    assert.equal(await page.locator(".leader").count(), 2);
    await act(2, "Reconnect", 6000);
    assert.equal(await roleOf(2), "follower");
  },

  async "rival entries show their terms, and a partition is drawn while it lasts"() {
    const terms = (rank) => page.locator(`.node[data-rank="${rank}"] .term`).allTextContents();
    await open("?lesson=two-leaders&step=3");
    assert.deepEqual([(await terms(2))[2], (await terms(0))[2]], ["t1", "t2"]);
    assert.equal(await page.locator(".walls line").count(), 2);
    assert.match(await text("#details"), /red line/);
    await open("?lesson=two-leaders&step=4");
    assert.deepEqual(await terms(2), await terms(0));
    assert.equal(await page.locator(".walls line").count(), 0);
    assert.doesNotMatch(await text("#details"), /red line/);
  },

  async "the budget lesson shows one total for each side"() {
    await open("?lesson=budget&step=4");
    await page.locator("#results").scrollIntoViewIfNeeded();
    await page.locator("#space_time output").waitFor();
    const totals = (await text("#cluster")).matchAll(/(\d\d+) messages/g);
    assert.deepEqual([...new Set([...totals].map((found) => found[1]))], ["868", "84"]);
  },

  async "the note about orange rings leaves with them"() {
    await open("?lesson=election&step=1&at=500");
    assert.match(await text("#details"), /orange/);
    await page.evaluate(() => watch.focus(1_200_000, {}));
    assert.doesNotMatch(await text("#details"), /orange/);
  },

  async "a small phone shows each caption with the ring that it describes"() {
    await page.setViewportSize({ width: 375, height: 667 });
    await open("");
    const hidden = [];
    for (const { id, steps, sides } of await page.evaluate(() => catalogue.lessons)) {
      await open(`?lesson=${id}&step=1`);
      for (const [index, { caption }] of steps.entries()) {
        await page.evaluate((step) => guide.enter(step, Infinity), index);
        const named = sides?.findLastIndex((side) => new RegExp(side, "i").test(caption)) ?? -1;
        const ring = await page.locator(".ring > svg").nth(named).boundingBox();
        const { y } = await page.locator("#captions [aria-current]").boundingBox();
        if (!ring || y < 0 || ring.y + ring.height > 668) hidden.push(`${id} ${index + 1}`);
      }
    }
    assert.deepEqual(hidden, []);
  },

  async "a phone shows the lesson first and the settings last"() {
    await page.setViewportSize({ width: 390, height: 844 });
    await open("?lesson=election&step=2");
    const boxes = await Promise.all(
      ["header", "#captions", "#rings", "#diagrams", "#results", "#bench"].map((part) =>
        page.locator(part).boundingBox(),
      ),
    );
    boxes
      .slice(1)
      .forEach((box, index) => assert.ok(box.y + 1 >= boxes[index].y + boxes[index].height));
    assert.ok(boxes[2].y + boxes[2].height < 844, "the ring is on the first screen");
    await page.evaluate(() => scrollTo(0, 500));
    assert.ok((await page.locator("header").boundingBox()).y < -400, "the header scrolls away");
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
