"use strict";
// Explains what was clicked: a server, a message or a request.

const FOLLOW_MS = 3000;

const details = (() => {
  const place = part("details");
  const nothing = { message: null, server: null, request: null };

  function clear() {
    const hasLog = activeLesson()?.shows.includes("log") ?? true;
    const hasTerms = hasLog && activeLesson()?.shows.includes("term");
    // The style sheet shows these two only while the ring has such a part.
    const key = [
      h("span", { class: "of-timers" }, "Each orange ring is a timer. "),
      h("span", { class: "of-walls" }, "No message between servers crosses a red line. "),
      "Each arrow is a message. ",
      hasLog && "A server fills an entry's box once it knows that the entry is safe. ",
      hasLog && "Not all servers need an entry for that, so some logs can be shorter. ",
      hasTerms && "An entry with t1 is from term 1. ",
      "Click an arrow or a server.",
    ];
    place.replaceChildren(h("p", { class: "quiet" }, key.filter(Boolean)));
    part("told").replaceChildren();
    remember(nothing);
  }

  /** `name` is the server's rank, after "before-" if it belongs to the compared run. */
  function server(name) {
    const isBefore = name.startsWith("before-");
    const rank = Number(name.replace("before-", ""));
    const [run, at] = [watch.runs().at(isBefore ? 0 : -1), watch.moment()];
    if (!run.ranks.includes(rank)) return;
    const offer = ([label, act]) => {
      const press = () => {
        act();
        remember(nothing);
        dispatchEvent(new Event("acted"));
      };
      return fill(button(label, press), { disabled: !act }, []);
    };
    const controls = () => [
      h("div", { class: "controls" }, actionsFor(run, rank, at).map(offer)),
      h(
        "p",
        { class: "quiet" },
        "A crashed server stays down. An isolated one runs, but cannot reach the others.",
      ),
    ];
    const fixed = "This run is only for comparison. You can act on the servers of the other run.";
    place.replaceChildren(
      h(
        "div",
        { class: "card" },
        h("h3", {}, `Server ${rank}: ${run.state(rank, at).role}`),
        isBefore ? h("p", { class: "quiet" }, fixed) : !catalogue.kept && controls(),
      ),
    );
    remember({ ...nothing, server: name });
  }

  /** `name` is the message's index, after "before-" if it belongs to the compared run. */
  function message(name, target = place) {
    const { report } = watch.runs().at(name.startsWith("before-") ? 0 : -1);
    const index = Number(name.replace("before-", ""));
    if (!report.space_time.messages[index]) return;
    const sent = messageOf(report, index);
    const fate = sent.lost ? "It never arrives." : `It takes ${time(sent.ended - sent.sent)}.`;
    target.replaceChildren(
      h(
        "div",
        { class: "card" },
        h("h3", {}, `From ${replica(sent.from)} to ${replica(sent.to)}`),
        h("p", {}, explained(`${whySent(sent)} ${fate}`)),
        h(
          "details",
          {},
          h("summary", {}, "Technical details"),
          h("p", { class: "quiet lines" }, tell(report, sent)),
        ),
      ),
    );
    remember({ ...nothing, message: name });
  }

  /** Shows only a request's own messages, and tells its story. Without `at`, it plays them. */
  function request(index, at) {
    const run = watch.run();
    if (!run.requests[index]) return;
    const {
      asked_us: from,
      answered_us,
      taken,
      replied_us,
      replier,
      index: entry,
      operation,
      answer,
    } = requestOf(run.requests[index]);
    const { to, count, only } = run.trail(index);
    const story = [
      `A program, the *client*, sends a ${operation} at ${moment(from)}.`,
      taken && `Server ${taken[0]} receives it after ${time(taken[1] - from)}.`,
      entry > 0 && `Copying it to other servers takes ${counted(count, "message")}.`,
      answer &&
        replied_us &&
        `Server ${replier} answers ${answer === "ok" ? "OK" : "“try again”"}.`,
      answered_us ? `The client has the answer after ${time(to - from)}.` : "It is never answered.",
    ]
      .filter(Boolean)
      .join(" ");
    diagrams.frame(from, to);
    watch.seek(from);
    watch.focus(at ?? from, { from, only });
    for (const target of [place, part("told")])
      target.replaceChildren(h("div", { class: "card" }, explained(story)));
    remember({ ...nothing, request: index });
    if (at == null) watch.animate({ from, to, playMs: FOLLOW_MS });
  }

  function clicked({ target }) {
    const chosen = target.closest("[data-at],[data-request],[data-rank]")?.dataset;
    if (!chosen) return;
    const isBefore = target.closest("#space_time_before, .ring:not(:last-child)");
    const isInDiagram = target.closest("#diagrams");
    watch.pause();
    const prefix = isBefore ? "before-" : "";
    if (chosen.rank != null) server(prefix + chosen.rank);
    else if (chosen.at != null) message(prefix + chosen.at, isInDiagram ? part("told") : place);
    else if (!isBefore) request(Number(chosen.request));
    (isInDiagram ? part("told") : place).scrollIntoView({ block: "nearest" });
  }

  part("scene").addEventListener("click", clicked);
  part("diagrams").addEventListener("click", clicked);
  part("rings").addEventListener("keydown", (event) => event.key === "Enter" && clicked(event));
  part("follow").addEventListener("click", () => {
    const requests = watch.run()?.requests ?? [];
    const next =
      spot.request == null ? countUntil(requests, watch.moment()) : Number(spot.request) + 1;
    if (requests.length === 0) setText(part("told"), "This run has no requests.");
    else {
      // A request that is turned away causes no messages.
      const isServed = (row) => [null, "ok"].includes(requestOf(row).answer);
      const served = requests.findIndex((row, index) => index >= next && isServed(row));
      request(served < 0 ? Math.max(0, requests.findIndex(isServed)) : served);
    }
  });
  addEventListener("moved", clear);

  return {
    clear,
    /** Goes to the next or the previous message. */
    step(direction) {
      const { messages } = watch.run().report.space_time;
      const nearest = countUntil(messages, watch.moment()) - (direction < 0 ? 1 : 0);
      const index = /^\d+$/.test(spot.message) ? Number(spot.message) + direction : nearest;
      if (!messages[index]) return;
      watch.seek(watch.run().arrivals[index]);
      message(String(index));
    },
    /** Shows what a URL names. */
    restore(named) {
      if (named.server != null) server(String(named.server));
      else if (named.message != null) message(named.message);
      else if (named.request != null) request(Number(named.request), watch.moment());
    },
  };
})();
