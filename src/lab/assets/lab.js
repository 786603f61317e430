"use strict";
// Fetches the run whenever the URL or a setting changes, and connects the buttons and keys.

/** A run that takes longer is cancelled when a newer one is wanted. */
const PATIENCE_MS = 150;

const showSettings = catalogue.kept ? () => {} : settings();
const prefersStill = matchMedia("(prefers-reduced-motion: reduce)");
let [running, isStale, playsNext] = [null, false, false];

/** Fetches and shows the run. Of the changes made meanwhile, only the last is run. */
async function redraw() {
  isStale = running != null;
  if (isStale) return;
  running = new AbortController();
  const timer = setInterval(() => isStale && running.abort(), PATIENCE_MS);
  const picture = await ask("/run", running.signal);
  clearInterval(timer);
  running = null;
  // An outdated run is good feedback for a moving slider, but must not get a lesson's captions.
  if (picture && !(isStale && activeLesson())) show(picture);
  if (isStale) redraw();
}

function show(picture) {
  part("refusal").hidden = picture.refused == null;
  // A link that is refused at once leaves no setting with which to mend it.
  const way = document.body.dataset.shown ? [] : [" ", h("a", { href: "/" }, "Start again")];
  part("refusal").replaceChildren(picture.refused ?? "", ...way);
  if (picture.refused != null) return part("refusal").scrollIntoView({ block: "nearest" });
  for (const side of [picture, picture.before]) if (side) rewordEvents(side.report);
  reports.splice(0, reports.length, picture.report);
  showSpot(picture, activeLesson(), { ...spot });
  showSettings(picture);
  results(picture);
  const { scenario, seed } = picture.report.run;
  document.title = `${activeLesson()?.title ?? `${scenario}, seed ${seed}`}: Laconic lab`;
  document.body.dataset.shown = Number(document.body.dataset.shown ?? 0) + 1;
  // The change is on the screen when the next frame has been painted.
  requestAnimationFrame(() =>
    setTimeout(() => {
      if (performance.getEntriesByName("turned").length === 0) return;
      performance.measure("redraw", "turned");
      performance.clearMarks("turned");
    }),
  );
}

/** Goes to the step, moment and selection that the URL has `named`. */
function showSpot(picture, lesson, named) {
  const micros = (ms) => (/^\d{1,15}(\.\d+)?$/.test(ms) ? Math.round(ms * 1000) : null);
  const at = micros(named.at);
  const view = (named.view ?? "").split("-").map(micros);
  const hasView = view[0] != null && view[1] > view[0];
  const first = opening(picture.report);
  watch.stop();
  diagrams.forget(hasView ? view : [first.from, first.to]);
  watch.show(picture, lesson);
  guide.show(lesson);
  const isStart = lesson && named.step == null && at == null;
  if (lesson) guide.enter((parseInt(named.step) || 1) - 1, isStart ? 0 : (at ?? Infinity));
  if (!lesson || (named.step == null && at != null)) watch.seek(at ?? (first.from + first.to) / 2);
  details.restore(named);
  if (hasView) diagrams.look(...view);
  remember({ at: named.at, view: named.view });
  if (playsNext || (isStart && !prefersStill.matches)) toggle();
  playsNext = false;
}

function toggle() {
  if (!watch.run()) return;
  if (watch.isPlaying()) return watch.pause();
  details.clear();
  (guide.isOn() ? guide : watch).play();
}

function stepBy(direction) {
  if (watch.run() && !running) (guide.isOn() ? guide : details).step(direction);
}

part("play").addEventListener("click", toggle);
part("back").addEventListener("click", () => stepBy(-1));
part("next").addEventListener("click", () => stepBy(1));
addEventListener("keydown", (event) => {
  const act = { " ": toggle, ArrowLeft: () => stepBy(-1), ArrowRight: () => stepBy(1) }[event.key];
  const owners =
    event.key === " "
      ? "input:not([type=range]), select, summary, button:not(#transport *)"
      : "input, select, .scroll";
  const isTaken = event.defaultPrevented || event.target.closest(owners);
  if (!act || isTaken || event.altKey || event.ctrlKey || event.metaKey) return;
  event.preventDefault();
  act();
});
addEventListener("turning", watch.pause);
addEventListener("turned", redraw);
addEventListener("acted", () => {
  playsNext = true;
  part("play").focus({ preventScroll: true });
});
addEventListener("popstate", () => {
  watch.stop();
  readAddress();
  redraw();
});
document.body.classList.toggle("kept", catalogue.kept);
document.body.classList.toggle("in-lesson", activeLesson() != null);
redraw();
