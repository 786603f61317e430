"use strict";
// Holds the moment that the page shows, and animates it.

/** The playing time of one flight, outside lessons. */
const BEAT_MS = 450;
/** Free play looks this far ahead for idle time. */
const LOOKAHEAD_US = 500_000;
const SPEEDS = [0.0001, 0.001, 0.01, 0.1, 1, 10];

const watch = (() => {
  let [rings, table, at, focus, animation] = [[], null, 0, {}, null];
  const run = () => rings.at(-1)?.run;
  const end = () => Math.max(...rings.map((each) => each.run.report.run.duration_us));
  const faults = timeline(() => at, seek);

  function draw(us) {
    at = Math.round(Math.min(end(), Math.max(0, us)));
    rings.forEach((each) => each.draw(at, focus));
    setText(part("clock"), moment(at, 6));
    diagrams.point(at);
    if (!table) return;
    table.draw(at);
    faults.point(at);
    part("moment").value = (10_000 * at) / end();
    const event = run().report.events.findLast(({ at_us }) => at_us <= at);
    setText(
      part("event"),
      event ? `At ${moment(event.at_us)}, ${event.text}.` : "No leader has been elected yet.",
    );
  }

  function stop() {
    cancelAnimationFrame(animation);
    animation = null;
    setText(part("play"), "Play");
  }

  /** Stops, and puts the moment into the URL. */
  function pause() {
    stop();
    if (run()) remember({ at: at / 1000, view: diagrams.window() });
  }

  function seek(us) {
    focus = {};
    draw(us);
    pause();
    dispatchEvent(new Event("moved"));
  }

  /**
   * Plays a window from the current moment on, waits for `restMs`, and calls `done`. The whole
   * window takes `playMs`, or by default one beat for each flight.
   */
  function animate({ from, to, playMs, restMs = 0, isEven = false, done = pause }) {
    stop();
    setText(part("play"), "Pause");
    const pace = paceOf(
      isEven ? [] : rings.flatMap((each) => each.flights(from, to, focus.only)),
      from,
      to,
    );
    const totalMs = playMs ?? pace.beats * BEAT_MS;
    let [playedMs, before] = [pace.shareAt(at) * totalMs, null];
    const frame = (now) => {
      // A hidden tab gets no frames, and must not skip ahead when it returns.
      playedMs += Math.min(250, now - (before ?? now));
      before = now;
      if (at !== to) draw(pace.momentAt(playedMs / totalMs));
      if (playedMs < totalMs + restMs) animation = requestAnimationFrame(frame);
      else done();
    };
    animation = requestAnimationFrame(frame);
  }

  function playOn() {
    if (at >= end()) return pause();
    remember({ at: at / 1000, view: null });
    const speed = Number(part("speed").value);
    if (speed > 0)
      animate({ from: at, to: end(), playMs: (end() - at) / 1000 / speed, isEven: true });
    else animate({ from: at, to: Math.min(end(), at + LOOKAHEAD_US), done: playOn });
  }

  part("speed").append(
    h("option", { value: 0 }, "Skip idle time"),
    ...SPEEDS.map((speed) =>
      h("option", { value: speed }, `Speed ${speed < 1 ? `1/${number(1 / speed)}` : speed}`),
    ),
  );
  part("speed").addEventListener("change", () => animation != null && playOn());
  part("moment").addEventListener(
    "input",
    ({ target }) => run() && seek((target.valueAsNumber / 10_000) * end()),
  );

  return {
    run,
    runs: () => rings.map((each) => each.run),
    moment: () => at,
    isPlaying: () => animation != null,
    animate,
    stop,
    pause,
    seek,
    /** Plays the run freely. */
    play() {
      focus = {};
      if (at >= end()) draw(0);
      playOn();
    },
    /** Shows a moment. `wanted` selects the flights and highlights: see `draw` in ring.js. */
    focus(us, wanted) {
      focus = wanted;
      draw(us);
    },
    show(picture, lesson) {
      const runs = [picture.before, picture]
        .filter(Boolean)
        .map((side) => replay(side, side.scenario));
      const titles = picture.before ? (lesson?.sides ?? ["Before", "Now"]) : [];
      const shows = lesson?.shows ?? ["clients", "log"];
      rings = runs.map((each, side) => ring(each, shows, titles[side]));
      part("rings").replaceChildren(...rings.map((each) => each.element));
      part("scene").classList.toggle("pair", rings.length > 1);
      table = lesson ? null : members(run());
      part("members").replaceChildren(table?.element ?? "");
      faults.show(picture);
      diagrams.show(runs, titles);
    },
  };
})();
