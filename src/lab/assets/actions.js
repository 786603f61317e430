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

/** The moment `at` on the clock, in the seconds that a scenario counts from its first request. */
const scenarioTime = (scenario, at) => exactSeconds(at / 1e6 - scenario.start_wait);

/** Gives `scenario` these lists, whose change begins at its `time`. */
function replaceTroubles(scenario, time, events, faults) {
  // A time cannot be negative, so a fault before the first request moves that request forward.
  const early = Math.max(0, -time);
  const shifted = (list) => list.map((each) => ({ ...each, time: exactSeconds(each.time + early) }));
  const start = early > 0 && { start_wait: exactSeconds(scenario.start_wait - early) };
  turn({ events: shifted(events), "network.faults": shifted(faults), ...start }, true);
}

/** The events and the faults of `run` if only the server `rank` is reconnected at a moment. */
function reconnected(run, rank, at) {
  const { scenario } = run;
  const time = scenarioTime(scenario, at);
  const events = [...(scenario.events ?? [])];
  const splits = run.faultsAt("split", at).filter(({ side }) => side.includes(rank));
  const cuts = splits.map((split) => ({ side: split.side, until: split.time + split.lasts }));

  if (run.partedAt(at).includes(rank)) {
    events.push({ type: "part_end", time });
    const end = run.partitionEndAfter(at);
    const until = end == null ? catalogue.most_seconds : scenarioTime(scenario, end);
    cuts.push({ side: run.partedAt(at), until });
  }

  // The other servers on its side stay cut off for as long as they would have been.
  const rest = cuts
    .map(({ side, until }) => ({
      type: "split",
      side: side.filter((other) => other !== rank),
      time,
      lasts: Math.min(catalogue.most_seconds, exactSeconds(until - time)),
    }))
    .filter(({ side }) => side.length > 0);
  return [events, [...endedAt(time, scenario.network.faults ?? [], splits), ...rest]];
}

/** The actions for a server at a moment: a label, and a function unless it is impossible now. */
function actionsFor(run, rank, at) {
  const { scenario } = run;
  const time = scenarioTime(scenario, at);
  const forever = catalogue.most_seconds;
  const [events, faults] = [scenario.events ?? [], scenario.network.faults ?? []];

  const add = (fault) => () =>
    replaceTroubles(scenario, time, events, [...faults, { time, ...fault }]);
  const crash = (lasts) => add({ type: "crash", replica: rank, lasts });
  const reconnect = () => replaceTroubles(scenario, time, ...reconnected(run, rank, at));

  // A crash that lasts no time restarts a server, whatever has stopped it up to this moment.
  const soon = exactSeconds(time + INSTANT_S);
  const revive = add({ type: "crash", replica: rank, time: soon, lasts: 0 });

  const isDown = run.state(rank, at).role === "crashed";
  return [
    ["Crash", isDown ? null : crash(forever)],
    ["Restart", isDown ? revive : crash(RESTART_S)],
    run.cutOff(at).includes(rank)
      ? ["Reconnect", reconnect]
      : ["Isolate", add({ type: "split", side: [rank], lasts: forever })],
  ];
}
