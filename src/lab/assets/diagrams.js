"use strict";
// The space-time diagrams below the lesson. They share one window, and mark the player's moment.

const diagrams = (() => {
  const place = part("diagrams");
  const room = { width: 0 };
  let [view, peers, at, isInSight, pending] = [null, [], 0, false, null];
  // If less than this is visible, it is only the controls.
  const threshold = 0.4;
  const note = (entries) => (isInSight = entries.at(-1).intersectionRatio >= threshold);
  new IntersectionObserver(note, { threshold }).observe(place);

  function mark() {
    const share = (at - view[0]) / (view[1] - view[0]);
    for (const cursor of place.querySelectorAll(".cursor")) {
      cursor.hidden = share < 0 || share > 1;
      cursor.style.left = `calc(${LABELS_PX}px + ${share} * (100% - ${LABELS_PX + 8}px))`;
    }
  }

  function look(from, to) {
    if (from === view[0] && to === view[1]) return;
    view = [Math.max(0, from), to].map(Math.round);
    peers.slice(1).forEach((peer) => peer(...view));
    mark();
  }

  function panned(from, to) {
    view = [from, to];
    remember({ view: `${from / 1000}-${to / 1000}` });
    mark();
  }

  function drawKey() {
    if (part("key").open && reports[0])
      part("key").lastChild.replaceChildren(sampleKey(reports[0]));
  }
  part("key").addEventListener("toggle", drawKey);

  function draw(runs, titles) {
    peers = [panned];
    const [from, to] = view;
    const sections = runs.map(({ report }, side) => {
      const id = side === runs.length - 1 ? "space_time" : "space_time_before";
      const section = spaceTime(report, {
        from,
        to,
        peers,
        id,
        title: titles[side],
        room,
        isBare: true,
      });
      section.querySelector("figure").append(h("div", { class: "cursor" }));
      return section;
    });
    place.replaceChildren(...sections);
    drawKey();
    mark();
  }

  return {
    look,
    /** Shows a window with a margin on both sides. */
    frame(from, to) {
      look(from - 0.15 * (to - from), to + 0.15 * (to - from));
    },
    window: () => view.map((us) => Math.round(us) / 1000).join("-"),
    /** Marks a moment, and moves the window if the moment is outside it. */
    point(us) {
      at = us;
      const size = view[1] - view[0];
      if (at < view[0] || at > view[1]) look(at - size * 0.1, at + size * 0.9);
      else mark();
    },
    /** Stops updating the current diagrams, and sets the window of the next ones. */
    forget(next) {
      [view, peers] = [next, []];
    },
    show(runs, titles) {
      cancelAnimationFrame(pending);
      if (isInSight) draw(runs, titles);
      else pending = requestAnimationFrame(() => setTimeout(() => draw(runs, titles)));
    },
  };
})();
