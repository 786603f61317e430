// Repeats a run of the lab on the command line, and answers questions from its raw records.
// It shares no code with the page.

import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

const lines = (text) =>
  text
    .split("\n")
    .filter(Boolean)
    .map((line) => JSON.parse(line));

/** The records, client history and leases of the run `link`. */
export async function rerun(program, address, link) {
  const cwd = mkdtempSync(join(tmpdir(), "lesson-"));
  const laconic = (...words) =>
    spawnSync(program, words, { cwd, encoding: "utf8", maxBuffer: 1e9 }).stdout;
  try {
    for (const [what, name] of [
      ["scenario", "lab.json"],
      ["profile", "lab.toml"],
    ]) {
      const response = await fetch(`${address}export/${what}?${new URLSearchParams(link)}`);
      writeFileSync(join(cwd, name), await response.text());
    }
    const { command, stage } = await (
      await fetch(`${address}run`, { method: "POST", body: link })
    ).json();
    const { checks } = JSON.parse(
      laconic(...command.split(" ").slice(1), "--out", "run", "--json"),
    );
    return {
      records: lines(laconic("records", "run")),
      history: lines(readFileSync(join(cwd, "run/history.jsonl"), "utf8")),
      // Leases are not recorded, so they come from the replicas' states.
      leases: stage.leases,
      isLinearizable: checks.find(({ name }) => name.includes("linearizable")).passed,
    };
  } finally {
    rmSync(cwd, { recursive: true });
  }
}

/** A run, seen from the window between two moments. */
export function windowOf(run, from, to) {
  const between =
    (first, last) =>
    (fact, fields = {}) =>
      run.records.filter(
        (record) =>
          record.fact === fact &&
          record.at_us >= first &&
          record.at_us <= last &&
          Object.entries(fields).every(([key, value]) => record[key] === value),
      );
  const servers = run.leases.map(() => ({ leads: null, last: 0, commit: 0 }));
  for (const record of run.records.filter(({ at_us }) => at_us <= to)) {
    const change = {
      became_leader: { leads: record.term },
      stepped_down: { leads: null },
      killed: { leads: null },
      began: { last: record.last, commit: 0 },
      appended: { last: record.last },
      truncated: { last: record.first - 1 },
      committed: { commit: record.through },
    }[record.fact];
    if (change)
      Object.assign(servers[record.fact === "killed" ? record.member : record.source], change);
  }
  const ever = between(0, Infinity);
  return {
    ...run,
    from,
    to,
    servers,
    ever,
    now: between(from, to),
    before: between(0, to),
    later: between(to + 1, Infinity),
    /** The requests whose OK reached the client in the window. */
    finished: run.history.filter(
      ({ answer, answered_at_us: at }) => answer === "ok" && at >= from && at <= to,
    ),
    /** What became of a sent message. */
    fate: ({ source, to, n }) =>
      ever("routed", { from: source, n, ...(Number.isInteger(to) && { to }) })[0]?.fate,
    /** When a server's lease and promise end, as it believes at the end of the window. */
    clocks(rank) {
      const [, lease, promise] = run.leases[rank].findLast(([at]) => at <= to) ?? [0, 0, 0];
      return { lease, promise };
    },
  };
}
