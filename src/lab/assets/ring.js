"use strict";
// Draws the servers in a ring, the clients in its middle, and messages as growing arrows.

const [RING_WIDTH, RING_RADIUS, CLIENTS_RADIUS] = [420, 142, 27];
const [LOG_CELLS, CELL_WIDTH] = [4, 28];
/** More labels than this are too many to read. */
const MAX_LABELS = 7;
/** The room that a letter of a label takes. */
const [LETTER_WIDTH, LETTER_HEIGHT] = [7, 14];
/** How far before a wall a lost message ends. */
const WALL_GAP = 8;

/** What a message says, in a word or two. */
function labelOf({ kind, form, cause, first, entries }, showsLog) {
  if (form === "reject") return "no";
  if (form === "ack") return kind.includes("vote") ? "yes" : "got it";
  if (["inquiry", "probe"].includes(cause)) return "alive?";
  if (kind.includes("vote")) return kind === "vote" ? "vote?" : "may I run?";
  if (cause === "campaign") return "I resign";
  return entries > 0 && showsLog ? `entry ${first + entries - 1}` : "I lead";
}

/** Whether two labels overlap. Each has the `x` and `y` of its middle, and a `width`. */
const overlap = (one, other) =>
  Math.abs(one.x - other.x) < (one.width + other.width) / 2 &&
  Math.abs(one.y - other.y) < LETTER_HEIGHT;

/** The ring of a replay. `shows` lists the optional parts: clients, log, term, lease and timer. */
function ring(run, shows, title) {
  const isRoomy = run.ranks.length <= 7;
  const has = (what) => shows.includes(what) && (isRoomy || what === "clients");
  const radius = isRoomy ? 37 : 17;
  // Rival entries have the same index, so a lesson about terms shows the term of each entry.
  const cellHeight = has("term") ? 34 : 20;
  const margin = radius + (has("log") ? 30 + cellHeight : 28);
  const centre = [RING_WIDTH / 2, RING_RADIUS + margin];
  const place = (rank) => {
    if (rank === CLIENTS) return centre;
    const angle = (2 * Math.PI * rank) / run.ranks.length;
    return [centre[0] + RING_RADIUS * Math.sin(angle), centre[1] - RING_RADIUS * Math.cos(angle)];
  };
  const height = Math.max(...run.ranks.map((rank) => place(rank)[1])) + margin;
  const nodes = run.ranks.map((rank) =>
    s("g", {
      transform: `translate(${place(rank)})`,
      "data-rank": rank,
      role: "button",
      tabindex: 0,
    }),
  );
  const arrows = s("g", { "aria-hidden": "true" });
  const walls = s("g", { class: "walls" });
  const clients = s(
    "g",
    { class: "clients", transform: `translate(${centre})` },
    s("rect", { x: -27, y: -14, width: 54, height: 28, rx: 6 }),
    s("text", { y: 4 }, "clients"),
  );
  const sent = h("span", { class: "quiet" });
  const element = h(
    "figure",
    { class: "ring" },
    title && h("figcaption", {}, h("b", {}, title), sent),
    s(
      "svg",
      { viewBox: `0 0 ${RING_WIDTH} ${height}`, role: "group", "aria-label": "The servers" },
      walls,
      arrows,
      has("clients") && clients,
      nodes,
    ),
  );
  // These parts are never replaced, so that a click on a changing server still counts.
  const faces = nodes.map((node) => {
    const timer = s("circle", {
      class: "timer",
      r: radius + 4,
      pathLength: 1,
      transform: "rotate(-90)",
    });
    const labels = s("g", { class: "labels" });
    fill(node, {}, [
      s("circle", { class: "halo", r: radius + 8 }),
      s("circle", { class: "body", r: radius }),
      has("timer") && timer,
      labels,
    ]);
    return { timer, labels, drawn: null };
  });

  function logCells({ last, commit }, termOf, x, y) {
    const count = Math.min(last, last > 999 ? LOG_CELLS - 2 : LOG_CELLS);
    const width = last > 999 ? 2 * CELL_WIDTH : CELL_WIDTH;
    return Array.from({ length: count }, (_, cell) => {
      const index = last - count + 1 + cell;
      const transform = `translate(${x + (cell - count / 2) * width} ${y})`;
      return s(
        "g",
        { class: index <= commit ? "entry committed" : "entry", transform },
        s("rect", { x: 1, y: -cellHeight / 2, width: width - 2, height: cellHeight, rx: 3 }),
        s("text", { x: width / 2, y: 14 - cellHeight / 2 }, index),
        has("term") && s("text", { class: "term", x: width / 2, y: 12 }, `t${termOf(index)}`),
      );
    });
  }

  function drawServer(rank, at, isWatched, isCut) {
    const state = run.state(rank, at);
    const face = faces[rank];
    const isTiming = has("timer") && state.term === 0;
    const left = isTiming ? run.timer(rank, at) : 0;
    face.timer.style.strokeDasharray = `${left} 1`;
    face.timer.classList.toggle("running", left > 0);
    const termOf = (index) => run.termOf(rank, index, at);
    const clock = state.role === "leader" ? "lease" : "promise";
    const notes = [
      isCut && "cut off",
      has("term") && `term ${state.term}`,
      has("lease") && (state[clock] > 0 ? `${clock} ${moment(state[clock])}` : `no ${clock}`),
    ]
      .filter(Boolean)
      .join(", ");
    const looks = `node ${state.role}${isWatched ? " watched" : ""}${isCut ? " cut" : ""}`;
    const drawn = [looks, notes, state.last, state.commit, termOf(state.last)].join();
    if (face.drawn === drawn) return;
    face.drawn = drawn;
    fill(
      nodes[rank],
      { class: looks, "aria-label": !isRoomy && `Server ${rank} ${state.role}` },
      [],
    );
    if (!isRoomy) return face.labels.replaceChildren(s("text", { class: "strong", y: 5 }, rank));
    const [x, y] = place(rank);
    const [aside, outward] = [(x - centre[0]) * 0.08, y <= centre[1] ? -1 : 1];
    const logOffset = radius + 10 + cellHeight / 2;
    face.labels.replaceChildren(
      s("text", { class: "name strong", y: -2 }, `Server ${rank}`),
      s("text", { class: "role", y: 14 }, state.role),
      ...(has("log") ? logCells(state, termOf, aside, outward * logOffset) : []),
      s("text", { class: "note", x: aside, y: outward * (margin - 10) + 4 }, notes),
    );
  }

  /** Draws a wall between neighbours on different sides. It spares the clients, who reach both. */
  function drawWalls(cut) {
    if (walls.dataset.cut === cut.join()) return;
    walls.dataset.cut = cut.join();
    const count = run.ranks.length;
    const isCut = (rank) => cut.includes(rank % count);
    const gaps = run.ranks.filter((rank) => isCut(rank) !== isCut(rank + 1));
    const wall = (rank) => {
      const transform = `translate(${centre}) rotate(${(360 * (rank + 0.5)) / count})`;
      return s("line", { transform, y1: -CLIENTS_RADIUS - 12, y2: -RING_RADIUS - 30 });
    };
    walls.replaceChildren(...gaps.map(wall));
  }

  /** The share of the way between two servers at which the first wall stands, if there is one. */
  function wallBetween(from, to, cut) {
    if (cut.includes(from) === cut.includes(to)) return null;
    const count = run.ranks.length;
    const clockwise = (to - from + count) % count;
    const [direction, steps] = 2 * clockwise <= count ? [1, clockwise] : [-1, count - clockwise];
    const isAcross = (step) =>
      cut.includes((from + direction * step + count) % count) !== cut.includes(from);
    const wall = run.ranks.find(isAcross) - 0.5;

    // A radius divides a chord in the ratio of the sines of its angles to the chord's ends.
    const [near, far] = [wall, steps - wall].map((it) => Math.sin((2 * Math.PI * it) / count));
    return near / (near + far);
  }

  function describe([, , from, to, index]) {
    if (from !== CLIENTS && to !== CLIENTS) {
      const message = messageOf(run.report, index);
      const isReply = ["ack", "reject"].includes(message.form);
      // The end of the run, and no fault, has stopped its last messages.
      const isCutShort =
        message.fate.startsWith("unread") && message.sent + run.hop > run.report.run.duration_us;
      return {
        key: "data-at",
        colour: message.cause,
        label: labelOf(message, has("log")),
        isReply,
        isLost: message.lost && !isCutShort,
      };
    }
    const { operation, answer } = requestOf(run.requests[index]);
    if (from === CLIENTS) return { key: "data-request", colour: "ink", label: operation };
    const [colour, label] = answer === "ok" ? ["good", "OK"] : ["bad", "try again"];
    return { key: "data-request", colour, label };
  }

  /**
   * The arrow of a flight, its label, and a function that extends it to a moment. That function
   * returns the label's place, if the arrow is long enough for a label.
   */
  function arrowOf(flight) {
    const [sent, arrived, from, to, index] = flight;
    const { key, colour, label, isReply, isLost } = describe(flight);
    const [[x1, y1], [x2, y2]] = [place(from), place(to)];
    const degrees = (Math.atan2(y2 - y1, x2 - x1) * 180) / Math.PI;
    const [start, spare] = [from, to].map((end) => (end === CLIENTS ? CLIENTS_RADIUS : radius) + 3);
    const distance = Math.hypot(x2 - x1, y2 - y1);
    const whole = distance - start - spare;
    const wall = isLost && wallBetween(from, to, run.cutOff(sent));
    const length = wall ? wall * distance - start - WALL_GAP : whole * (isLost ? 0.75 : 1);
    const lines = [isReply ? "shaft dashed" : "shaft", "reach"].map((name) =>
      s("line", { class: name }),
    );
    const [tip, text] = [s("path", {}), s("text", { y: 4 }, label)];
    // Each arrow keeps to its right, so that a reply does not cover its request.
    const transform = `translate(${x1} ${y1}) rotate(${degrees}) translate(${start} 5)`;
    const element = s(
      "g",
      { class: "arrow", style: `color: var(--${colour})`, transform, [key]: index },
      lines,
      tip,
      text,
    );
    arrows.append(element);
    const extend = (at) => {
      const share = Math.min(1, (at - sent) / (arrived - sent));
      const x = share * length;
      lines.forEach((line) => line.setAttribute("x2", x));
      const isGone = isLost && share === 1;
      fill(
        tip,
        {
          class: isGone ? "gone" : "tip",
          d: isGone ? `M${x - 5} -5l10 10m-10 0l10-10` : `M${x + 1} 0l-11-5v10z`,
        },
        [],
      );
      const along = length > 140 ? (isReply ? 0.25 : 0.72) : 0.45;
      text.setAttribute("transform", `translate(${along * x} 0) rotate(${-degrees})`);
      const middle = new DOMMatrix().translate(x1, y1).rotate(degrees).translate(start + along * x, 5);
      const width = LETTER_WIDTH * label.length;
      const fits = share > 0.3 && (!wall || length > width);
      return fits ? { x: middle.e, y: middle.f, width } : null;
    };
    return { element, text, extend };
  }

  const visible = new Map();

  function drawFlights(flights, at) {
    const hasLeft = ([sent, arrived]) => at - sent > 0.05 * (arrived - sent);
    const shown = flights.filter(hasLeft);
    // Of several flights on one link, only the latest is drawn.
    const latest = (nameOf) =>
      new Set(new Map(shown.map((flight) => [nameOf(flight.slice(2, 4)), flight])).values());
    const [drawn, labelled] = [latest((ends) => ends.join()), latest((ends) => ends.sort().join())];
    for (const [flight, { element }] of visible) {
      if (drawn.has(flight)) continue;
      element.remove();
      visible.delete(flight);
    }
    const hasLabels = isRoomy && labelled.size <= MAX_LABELS;
    const taken = [];
    for (const flight of drawn) {
      if (!visible.has(flight)) visible.set(flight, arrowOf(flight));
      const { text, extend } = visible.get(flight);
      const spot = extend(at);
      const isFree = spot != null && !taken.some((other) => overlap(spot, other));
      const isShown = hasLabels && labelled.has(flight) && isFree;
      if (isShown) taken.push(spot);
      text.setAttribute("visibility", isShown ? "visible" : "hidden");
    }
  }

  /** The flights between two moments, without those that had almost arrived before. */
  const flights = (from, to, only = () => true) =>
    run
      .flights(from, to)
      .filter((flight) => only(flight, run))
      .filter(
        ([sent, arrived, ...ends]) =>
          arrived - from > 0.05 * (arrived - sent) && (has("clients") || !ends.includes(CLIENTS)),
      );

  return {
    element,
    run,
    flights,
    /** Draws a moment, with the flights since `from`. The servers in `look` are highlighted. */
    draw(at, { from = at - run.hop / 2, look = [], only }) {
      const cut = run.cutOff(at);
      run.ranks.forEach((rank) => drawServer(rank, at, look.includes(rank), cut.includes(rank)));
      drawWalls(cut);
      drawFlights(flights(from, at, only), at);
      const [before, now] = [look.length > 0 ? from - 1 : -1, at].map((us) =>
        countUntil(run.report.space_time.messages, us),
      );
      setText(
        sent,
        ` ${counted(now - before, "message")} ${look.length > 0 ? "in this step" : "so far"}`,
      );
    },
  };
}
