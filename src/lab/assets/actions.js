"use strict";
// Crashes, restarts and isolates a server. An action only adds a fault that begins at its moment, or
// ends one then, so it changes nothing before.

/** How long a server that is restarted while running stays down. */
const RESTART_S = 1;
/** The shortest time that a fault lasts. */
const INSTANT_S = 0.001;

const exactSeconds = (value) => Number(value.toFixed(6));

/** `faults`, of which those in `ending` last only until `time`. */
const endedAt = (time, faults, ending) =>
  faults.map((fault) =>
    ending.includes(fault)
      ? { ...fault, lasts: Math.max(INSTANT_S, exactSeconds(time - fault.time)) }
      : fault,
  );

/** The actions for a server at a moment: a label, and a function unless it is impossible now. */
function actionsFor(run, rank, at) {
  const { scenario } = run;
  const time = exactSeconds(at / 1e6 - scenario.start_wait);
  const forever = catalogue.most_seconds;
  const [events, faults] = [scenario.events ?? [], scenario.network.faults ?? []];

  // Times count from the first request, so an earlier fault moves that request forward.
  const change = (events, faults) => () => {
    const early = Math.max(0, -time);
    const shifted = (list) =>
      list.map((each) => ({ ...each, time: exactSeconds(each.time + early) }));
    const start = early > 0 && { start_wait: exactSeconds(at / 1e6) };
    turn({ events: shifted(events), "network.faults": shifted(faults), ...start }, true);
  };
  const add = (fault) => change(events, [...faults, { time, ...fault }]);
  const crash = (lasts) => add({ type: "crash", replica: rank, lasts });

  // A crash that lasts no time restarts a server, whatever has stopped it up to this moment.
  const soon = exactSeconds(time + INSTANT_S);
  const revive = add({ type: "crash", replica: rank, time: soon, lasts: 0 });

  const splits = run.faultsAt("split", at).filter(({ side }) => side.includes(rank));
  const isParted = run.partedAt(at).includes(rank);
  const healed = isParted ? [...events, { type: "part_end", time }] : events;

  const isDown = run.state(rank, at).role === "crashed";
  return [
    ["Crash", isDown ? null : crash(forever)],
    ["Restart", isDown ? revive : crash(RESTART_S)],
    run.cutOff(at).includes(rank)
      ? ["Reconnect", change(healed, endedAt(time, faults, splits))]
      : ["Isolate", add({ type: "split", side: [rank], lasts: forever })],
  ];
}
