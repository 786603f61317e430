"use strict";
// Crashes, restarts and isolates a server, by adding faults to the scenario.

/** How long a server that is restarted while running stays down. */
const RESTART_S = 1;

/** The actions for a server at a moment: a label, and a function unless it is impossible now. */
function actionsFor(run, rank, at) {
  const { scenario } = run;
  const state = run.state(rank, at);
  const seconds = (value) => Number(value.toFixed(6));
  const time = seconds(at / 1e6 - scenario.start_wait);
  const forever = catalogue.most_seconds;
  const [events, faults] = [scenario.events ?? [], scenario.network.faults ?? []];

  // Times count from the first request, so an earlier fault moves that request forward.
  const change = (events, faults) => () => {
    const early = Math.max(0, -time);
    const shifted = (list) => list.map((each) => ({ ...each, time: seconds(each.time + early) }));
    const start = early > 0 && { start_wait: seconds(at / 1e6) };
    turn({ events: shifted(events), "network.faults": shifted(faults), ...start }, true);
  };
  const add = (fault) => change(events, [...faults, { time, ...fault }]);
  const untilNow = (fault) => ({ ...fault, lasts: Math.max(0.001, seconds(time - fault.time)) });
  const end = (fault) => change(events, faults.with(faults.indexOf(fault), untilNow(fault)));
  const outage = { type: "restart", replica: rank };

  function crash() {
    // Simulated clients have no timeout. Only this event makes them look for another leader.
    const leaders = run.ranks.filter((each) => run.state(each, at).role === "leader");
    const isLeader = leaders.length === 1 && leaders[0] === rank;
    return isLeader
      ? change([...events, { type: "kill_leader", time }], faults)
      : add({ ...outage, lasts: forever });
  }

  function revive() {
    const crashed = seconds(state.since / 1e6 - scenario.start_wait);
    const outages = [...run.faultsAt("restart", at), ...run.faultsAt("restart_all", at)];
    const fault =
      outages.find((each) => each.replica === rank) ??
      outages.find((each) => each.time === crashed);
    if (fault) return end(fault);
    const kills = events.filter((each) => each.type.startsWith("kill") && each.time <= crashed);
    const kill = kills.sort((one, other) => one.time - other.time).at(-1);
    return (
      kill &&
      change(
        events.filter((each) => each !== kill),
        [...faults, untilNow({ ...outage, time: crashed })],
      )
    );
  }

  const isDown = state.role === "crashed";
  const split = run.faultsAt("split", at).find(({ side }) => side.includes(rank));
  return [
    ["Crash", isDown ? null : crash()],
    ["Restart", isDown ? revive() : add({ ...outage, lasts: RESTART_S })],
    split
      ? ["Reconnect", end(split)]
      : ["Isolate", add({ type: "split", side: [rank], lasts: forever })],
  ];
}
