// Reads a caption as English, and checks what it claims. `#` in a phrase stands for a number.
// Every sentence needs a known phrase, and every number must be part of one.

const NUMBERS = ["zero", "one", "two", "three", "four", "five"];
const NUMBER = `\\b(\\d+(?:\\.\\d+)?|${NUMBERS.join("|")})\\b`;

const any = (list) => list.length > 0;
const distinct = (list, key) => new Set(list.map((each) => each[key])).size;
const majority = (run) => Math.floor(run.servers.length / 2) + 1;
const leaderOf = (run) => run.before("became_leader").at(-1)?.source;
const copies = (run, entry) => run.servers.filter(({ last }) => last >= entry).length;
const isCommitted = (run, entry) => run.servers.some(({ commit }) => commit >= entry);
const carrying = (run, entry) =>
  run
    .now("sent", { source: leaderOf(run) })
    .filter(({ first, entries }) => first <= entry && entry < first + entries);
const isLost = (run, fields) =>
  run.now("sent", fields).some((sent) => run.fate(sent) === "dropped");
const crashes = (run, ...ranks) => ranks.every((member) => any(run.now("killed", { member })));
const rounds = (us, ms) => Number((us / 1000).toFixed(Number.isInteger(ms) ? 0 : 1)) === ms;
const latency = (request) => request.answered_at_us - request.invoked_at_us;

function isCutOff(run, ...side) {
  const crossing = run
    .now("routed")
    .filter(({ from, to }) => side.includes(from) !== side.includes(to));
  return crossing.at(-1)?.fate === "cut_off";
}

/** Whether a read missed a write that began after its value was written, and ended before it. */
function isStale(run, read) {
  const writes = run.history.filter(
    ({ operation, key, answer }) => operation === "put" && key === read.key && answer === "ok",
  );
  const written = writes.findLast(({ value }) => value === read.value)?.answered_at_us ?? 0;
  return (
    read.operation === "get" &&
    writes.some(
      (write) => write.invoked_at_us > written && write.answered_at_us < read.invoked_at_us,
    )
  );
}

const PHRASES = {
  // Elections
  "# servers must agree": (run, count) => distinct(run.ever("sent"), "source") === count,
  "none of them is the leader": (run) => !any(run.before("became_leader")),
  "server #'s random timer runs out first": (run, rank) =>
    run.before("became_candidate")[0]?.source === rank,
  "it asks for votes|the followers notice the silence and vote": (run) =>
    any(run.now("sent", { kind: "vote" })),
  "# servers vote for it": (run, count) =>
    run.now("voted").length === count && distinct(run.now("voted"), "candidate") === 1,
  "a majority: # of #": (run, part, all) => part === majority(run) && all === run.servers.length,
  "server # is now the leader": (run, source) => any(run.now("became_leader", { source })),
  "server # is still the leader": (run, rank) => run.servers[rank].leads != null,
  "server # is \\w+ the leader of term #": (run, rank, term) => run.servers[rank].leads === term,
  "the others are its followers": (run) =>
    distinct(run.now("leader_heard", { leader: leaderOf(run) }), "source") ===
    run.servers.length - 1,
  "# servers? becomes? (?:a )?candidate": (run, count) =>
    distinct(run.now("became_candidate"), "source") === count,
  "none wins": (run) =>
    run.now("became_candidate").every(({ term }) => !any(run.ever("became_leader", { term }))),
  "no later election succeeds": (run) => !any(run.later("became_leader")),
  "the whole run has # election": (run, count) => run.ever("became_candidate").length === count,
  "server # steps down": (run, source) => any(run.now("stepped_down", { source })),

  // Logs
  "it becomes entry #": (run, index) => any(run.now("taken", { index })),
  "sends entry # to all followers": (run, entry) =>
    distinct(carrying(run, entry), "to") === run.servers.length - 1,
  "sends entry # to server #": (run, entry, rank) =>
    carrying(run, entry).some(({ to }) => to === rank),
  "server # passes it to server #": (run, source, to) =>
    run.now("sent", { source, to }).some(({ why }) => why.startsWith("relay")),
  "entry # is on # of # servers": (run, entry, count, all) =>
    copies(run, entry) === count && all === run.servers.length,
  "entry # is committed": (run, entry) => isCommitted(run, entry) && any(run.now("committed")),
  "entry # is not committed": (run, entry) => !isCommitted(run, entry),
  "entry # is never committed": (run, entry) =>
    run.ever("committed").every(({ through }) => through < entry),
  "the leader hears that a majority has it|only the new leader has a majority": (run) =>
    distinct(run.now("received", { source: leaderOf(run), kind: "append_reply" }), "from") + 1 >=
    majority(run),
  "server # commits nothing": (run, source) => !any(run.now("committed", { source })),
  "its entry # is replaced": (run, first) =>
    any(run.now("truncated", { first, source: run.now("stepped_down")[0]?.source })),
  "that entry is from its own term": (run) =>
    any(run.now("appended", { term: run.servers[leaderOf(run)]?.leads })),
  "copies a write only to a majority": (run) =>
    distinct(run.now("appended"), "source") === majority(run),
  "followers take turns": (run) =>
    distinct(run.before("sent", { why: "replicate" }).slice(-2), "to") === 2,
  "the next chain avoids server #": (run, to) =>
    any(run.now("batch_sent")) && !any(run.now("sent", { to })),

  // Clients
  "a client sends a write to server #": (run, source) =>
    any(run.now("asked", { source, operation: "put" })),
  "# writes arrive": (run, count) => run.now("taken").length === count,
  "no client is active": (run) => !any(run.now("asked")),
  "the client still waits": (run) =>
    any(run.before("taken")) &&
    !any(run.before("answered", { request: run.before("taken").at(-1).request, outcome: "ok" })),
  "server # answers OK": (run, source) =>
    run.now("answered", { source, outcome: "ok" }).some(({ index }) => index > 0),
  "server # answers a read, because its lease still runs": (run, source) =>
    any(run.now("answered", { source, outcome: "ok", index: 0 })) &&
    run.clocks(source).lease > run.to,
  "the client waited # ms": (run, ms) =>
    run.finished.some((request) => rounds(latency(request), ms)),
  "a typical write takes # ms": ({ history }, ms) =>
    rounds(history.map(latency).sort((one, other) => one - other)[history.length >> 1], ms),
  "it returns an old value": (run) => run.finished.some((read) => isStale(run, read)),
  "a read finds nothing": (run) => run.finished.some((read) => !read.value && isStale(run, read)),
  "no read returns an old value": (run) => run.isLinearizable,

  // Leases
  "the lease of server # has ended": (run, rank) => run.clocks(rank).lease < run.to,
  "no other server has voted yet": (run) => run.before("voted").every(({ term }) => term === 1),
  "the promises end later": (run) =>
    run
      .now("voted")
      .every(({ at_us }) =>
        run.leases[run.ever("became_leader")[0].source].every(([, lease]) => lease < at_us),
      ),
  "their promises end too early": (run) =>
    any(run.now("voted")) && run.clocks(run.ever("became_leader")[0].source).lease > run.to,

  // Faults
  "server # crashes": crashes,
  "servers # and # crash": crashes,
  "all servers crash": (run) => crashes(run, ...run.servers.keys()),
  "all servers restart with empty logs": (run) =>
    run.now("began", { last: 0 }).length === run.servers.length,
  "server # is cut off": isCutOff,
  "servers # and # are cut off": isCutOff,
  "the network recovers": (run) =>
    any(run.before("routed", { fate: "cut_off" })) && !any(run.now("routed", { fate: "cut_off" })),
  "the reply of server # is lost": (run, source) => isLost(run, { source, kind: "append_reply" }),
  "the heartbeat to server # is lost": (run, to) => isLost(run, { to, why: "heartbeat" }),
  "the next message to server # is lost": (run, to) => isLost(run, { to }),
  "the leader stops waiting|the leader tries again": (run) =>
    any(run.now("sent", { why: "resend" })),
  "server # replies": (run, from) => any(run.now("received", { from, kind: "append_reply" })),
  "no reply arrives|before they reply": (run) =>
    !any(run.now("received", { kind: "append_reply" })),
  "server # is slow": (run, from) =>
    run.later("received", { from })[0]?.at_us > run.to + 10_000 &&
    any(run.now("sent", { source: from })),

  // Costs
  "sends # messages": (run, count) =>
    run.now("sent").flatMap(({ to }) => (to === "everyone" ? run.servers.slice(1) : [to]))
      .length === count,
  "all heartbeats and replies": (run) =>
    run.now("sent").every(({ why }) => why.includes("heartbeat")),
  "the minimum for one write: # copies and # reply": (run, appends, replies) =>
    appends === majority(run) - 1 &&
    run.now("sent", { kind: "append" }).length === appends &&
    run.now("sent", { kind: "append_reply" }).length === replies,
};

/** Sentences that explain, and claim nothing about the run. */
const REASONS = [
  "Waiting for every server would now block all writes.",
  "The leader cannot tell a crash from a broken network.",
];

/** The false or unchecked parts of a caption. `runOf` returns the run that a sentence is about. */
export function falseClaims(caption, runOf) {
  const sentences = caption.split(/(?<=\.) /).filter((sentence) => !REASONS.includes(sentence));
  return sentences.flatMap((sentence) => {
    const wrong = [];
    const unread = sentence.split("");
    for (const [phrase, holds] of Object.entries(PHRASES)) {
      for (const found of sentence.matchAll(new RegExp(phrase.replaceAll("#", NUMBER), "gi"))) {
        const numbers = found
          .slice(1)
          .map((word) => (/\d/.test(word) ? Number(word) : NUMBERS.indexOf(word.toLowerCase())));
        if (!holds(runOf(sentence), ...numbers)) wrong.push(`false: ${found[0]}`);
        unread.fill(" ", found.index, found.index + found[0].length);
      }
    }
    const rest = unread.join("");
    if (rest === sentence || new RegExp(NUMBER, "i").test(rest))
      wrong.push(`unchecked: ${sentence}`);
    return wrong;
  });
}
