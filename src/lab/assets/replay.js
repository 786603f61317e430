"use strict";
// Answers questions about one run: the servers' states, and what is in flight at a moment.

const ROLES = ["follower", "asking", "candidate", "leader", "crashed"];
/** Stands for the clients where a server's rank is expected. */
const CLIENTS = -1;

/** How many of `rows`, sorted by their first number, begin at or before `at`. */
function countUntil(rows, at) {
  let [low, high] = [0, rows.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (rows[middle][0] <= at) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** The last of `rows` that is not later than `at`; undefined before the first. */
const rowAt = (rows, at) => rows[countUntil(rows, at) - 1];

function requestOf(row) {
  const [asked_us, answered_us, taken, replied_us, index, kind, answer, , , replier] = row;
  const operation = kind === "put" ? "write" : "read";
  return { asked_us, answered_us, taken, replied_us, index, operation, answer, replier };
}

function replay({ report, stage }, scenario) {
  const { messages } = report.space_time;
  const hop = report.trade_off.one_way_us || USUAL_HOP_US;
  // A flight is [sent, arrived, from, to, index]. A lost message ends at once, so it is stretched.
  const flights = messages.map(([sent, from, to, ended, lost], index) => [
    sent,
    lost ? sent + 0.6 * hop : Math.max(ended, sent + 1),
    from,
    to,
    index,
  ]);
  const arrivals = flights.map(([, arrived]) => arrived);
  stage.requests.forEach((row, index) => {
    const { asked_us, answered_us, taken, replied_us, replier } = requestOf(row);
    if (taken) flights.push([asked_us, Math.max(taken[1], asked_us + 1), CLIENTS, taken[0], index]);
    if (replied_us != null && answered_us > replied_us)
      flights.push([replied_us, answered_us, replier, CLIENTS, index]);
  });
  flights.sort((one, other) => one[0] - other[0]);
  const longest = flights.reduce((most, [sent, arrived]) => Math.max(most, arrived - sent), 0);

  /** The scenario's faults of one type that are in force at a moment. */
  function faultsAt(type, at) {
    const since = at - Math.round((scenario?.start_wait ?? 0) * 1e6);
    const covers = ({ time, lasts }) =>
      Math.round(time * 1e6) <= since && since < Math.round((time + lasts) * 1e6);
    return (scenario?.network?.faults ?? []).filter(
      (fault) => fault.type === type && covers(fault),
    );
  }

  const partitions = report.events.filter(({ kind }) => ["partitioned", "healed"].includes(kind));
  /** The servers that one of the scenario's events has cut off at a moment. */
  const partedAt = (at) => partitions.findLast(({ at_us }) => at_us <= at)?.side ?? [];

  /** A request's end, the number of its messages, and a filter that keeps only its flights. */
  function trail(request) {
    const { asked_us, answered_us, index: entry } = requestOf(stage.requests[request]);
    const to = Math.max(asked_us + 1, answered_us ?? asked_us + 20 * hop);
    const own = new Set();
    for (let at = countUntil(messages, asked_us - 1); messages[at]?.[0] <= to; at += 1) {
      const { first, entries, before } = messageOf(report, at);
      if ((entry > 0 && entry >= first && entry < first + entries) || own.has(before)) own.add(at);
    }
    const only = ([, , sender, receiver, index], run) =>
      run.report !== report ||
      ([sender, receiver].includes(CLIENTS) ? index === request : own.has(index));
    return { to, count: own.size, only };
  }

  return {
    trail,
    report,
    scenario,
    hop,
    /** By message, when its arrow is complete. */
    arrivals,
    faultsAt,
    partedAt,
    /** When the partition of a moment ends or changes, if it ever does. */
    partitionEndAfter: (at) => partitions.find(({ at_us }) => at_us > at)?.at_us,
    requests: stage.requests,
    ranks: [...Array(report.run.replicas).keys()],
    hasLeases: stage.leases.some((rows) => rows.some(([, lease]) => lease > 0)),
    /** The flights that are under way at some moment between two. */
    flights: (from, to) =>
      flights
        .slice(countUntil(flights, from - longest), countUntil(flights, to))
        .filter(([, arrived]) => arrived > from),
    state(rank, at) {
      const [since, number, term, last, commit, leader] = rowAt(stage.states[rank], at);
      const [, lease, promise] = rowAt(stage.leases[rank], at) ?? [0, 0, 0];
      const role = ROLES[number] === "follower" && leader == null ? "waiting" : ROLES[number];
      const left = (until) => (role === "crashed" ? 0 : Math.max(0, until - at));
      return { since, role, term, last, commit, lease: left(lease), promise: left(promise) };
    },
    /** The term of an entry in a server's log. */
    termOf: (rank, index, at) =>
      stage.terms[rank].findLast(([since, first]) => since <= at && first <= index)?.[2],
    /** What is left of a server's first election timer, as a share of the longest. */
    timer: (rank, at) => Math.max(0, stage.timers[rank] - at) / Math.max(...stage.timers),
    cutOff: (at) => [...partedAt(at), ...faultsAt("split", at).flatMap(({ side }) => side)],
  };
}
