"use strict";
// The URL. `link` holds the settings of the run, and `spot` says what the page shows of it.

const catalogue = JSON.parse(part("catalogue").textContent);

/** Times in `at` and `view` are in milliseconds. The last three keys name what was clicked. */
const SPOT_KEYS = ["lesson", "step", "at", "view", "message", "server", "request"];
/** Browsers limit how often a page may change its URL. */
const ADDRESS_PAUSE_MS = 350;

let [link, spot] = [null, null];

const lessonOf = (id) => catalogue.lessons.find((lesson) => lesson.id === id);

function linkOf(lesson) {
  const settings = new URLSearchParams(lesson?.link);
  if (lesson?.against) settings.set("against", lesson.against);
  return settings;
}

/** The open lesson, unless the settings have changed: its captions are true only of its own run. */
function activeLesson() {
  const lesson = lessonOf(spot.lesson);
  const sorted = (settings) => JSON.stringify([...settings].sort());
  return lesson && sorted(link) === sorted(linkOf(lesson)) ? lesson : null;
}

function readAddress() {
  const query = new URLSearchParams(location.search);
  if (query.size === 0) query.set("lesson", catalogue.lessons[0].id);
  if (catalogue.kept) query.delete("lesson");
  spot = Object.fromEntries(SPOT_KEYS.map((key) => [key, query.get(key)]));
  SPOT_KEYS.forEach((key) => query.delete(key));
  // Settings with a scenario are complete. Others are changes to the lesson's.
  link = linkOf(query.has("scenario") ? null : lessonOf(spot.lesson));
  query.forEach((value, key) => link.set(key, value));
}

function address() {
  const shown = Object.entries(spot).filter(([, value]) => value != null);
  const query = new URLSearchParams([...shown, ...(activeLesson() ? [] : link)]);
  if (query.size > 0) return `?${query}`;
  // An empty query would open the first lesson, except for a saved run.
  return catalogue.kept ? location.search : "?scenario=simple-2";
}

let addressTimer = null;

/** Writes the URL now, or after a pause if it was just written. */
function writeAddress() {
  if (addressTimer != null || address() === location.search) return;
  history.replaceState(null, "", address());
  addressTimer = setTimeout(() => {
    addressTimer = null;
    writeAddress();
  }, ADDRESS_PAUSE_MS);
}

/** Notes in the URL what the page shows. Null removes a key. */
function remember(changes) {
  Object.assign(spot, changes);
  setTimeout(writeAddress);
}

/** Changes settings. Null restores a default. The browser's Back button undoes an `undoable` change. */
function turn(changes, undoable = false) {
  const settings = new URLSearchParams(link);
  for (const [key, value] of Object.entries(changes)) {
    if (value == null) settings.delete(key);
    else settings.set(key, typeof value === "string" ? value : JSON.stringify(value));
  }
  go(settings, undoable);
}

/** Replaces all settings. */
function go(settings, undoable = true) {
  performance.mark("turned");
  dispatchEvent(new Event("turning"));
  // A lesson's own URL is always worth going back to.
  const before = undoable || activeLesson() ? address() : null;
  link = new URLSearchParams(settings);
  remember({ step: null, message: null, request: null });
  dispatchEvent(new Event("turned"));
  if (before == null) return;
  history.replaceState(null, "", before);
  history.pushState(null, "", address());
}

/** Opens another URL of the lab without reloading the page. */
function visit(query) {
  history.pushState(null, "", query);
  dispatchEvent(new Event("popstate"));
}

/** The settings without the run that they are compared with. */
function ownLink() {
  const own = new URLSearchParams(link);
  own.delete("against");
  return own.toString();
}

/** The key of a setting. In a forked run, it applies from the fork on. */
const settingKey = (name) => `${link.has("from") ? "then" : "set"}.${name}`;

/** The changes that remove every key with this prefix. */
function without(prefix) {
  const keys = [...link.keys()].filter((key) => key.startsWith(prefix));
  return Object.fromEntries(keys.map((key) => [key, null]));
}

/** Posts the settings to the lab. Returns null if the request was aborted. */
async function ask(path, signal) {
  try {
    const answer = await fetch(path, { method: "POST", body: link.toString(), signal });
    return answer.ok ? await answer.json() : { refused: await answer.text() };
  } catch (error) {
    return error.name === "AbortError" ? null : { refused: "The lab has stopped. Start it again." };
  }
}

readAddress();
