"use strict";
// The servers' states as a table.

/** Returns the table of a replay, and a function that fills it for a moment. */
function members(run) {
  const left = (us) => (us > 0 ? moment(us) : "");
  const columns = [
    ["role", (state) => state.role],
    ["term", (state) => state.term],
    ["log", (state) => state.last],
    ["committed", (state) => state.commit],
    ["lease", (state) => left(state.lease)],
    ["promise", (state) => left(state.promise)],
  ].slice(0, run.hasLeases ? 6 : 4);
  const cells = run.ranks.map(() => columns.map(() => h("td", {})));
  const titles = ["server", ...columns.map(([title]) => title)];
  const element = h(
    "table",
    {},
    h(
      "thead",
      {},
      h(
        "tr",
        {},
        titles.map((title) => h("th", { scope: "col" }, explained(title))),
      ),
    ),
    h(
      "tbody",
      {},
      run.ranks.map((rank) =>
        h("tr", { "data-rank": rank }, h("th", { scope: "row" }, rank), cells[rank]),
      ),
    ),
  );
  function draw(at) {
    for (const rank of run.ranks) {
      const state = run.state(rank, at);
      columns.forEach(([, read], column) => setText(cells[rank][column], String(read(state))));
    }
  }
  return { element, draw };
}
