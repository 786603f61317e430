#!/usr/bin/env python3
"""Takes fixes out of a copy of the source, one at a time, and lets the store's campaign find each.

Prints a table for docs/internals/store-testing.md. Fails if a fault is not found.
"""

import os
import shutil
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
COPY = ROOT / "target/reverts"
SEEDS = 500

REVERTS = {
    "a refused call ends a promise that a read lease relies on": (
        "store/mvcc/node/annexes.rs",
        "if !annex.has_no_lease {",
        "if !OFF && !annex.has_no_lease {",
    ),
    "a leader announces entries before its own sync": (
        "store/mvcc/node/early_commits.rs",
        "+ 1..=synced {",
        "+ 1..=synced + u64::from(OFF) {",
    ),
    "a leader announces entries that change more than keys": (
        "store/mvcc/node/early_commits.rs",
        "|write| write.changes_only_keys",
        "|write| OFF || write.changes_only_keys",
    ),
    "a leader of five voters announces": (
        "raft/early_commit.rs",
        "self.core.voters().len() == VOTERS &&",
        "(OFF || self.core.voters().len() == VOTERS) &&",
    ),
    "a leader with a read lease announces": (
        "raft/early_commit.rs",
        "let confirms_reads = ",
        "let confirms_reads = OFF || ",
    ),
    "a follower commits announced entries before its own sync": (
        "raft/early_commit.rs",
        "announced.min(synced);",
        "if OFF { announced } else { announced.min(synced) };",
    ),
    "a read takes the leader's commit index for the newest": (
        "store/mvcc/node/leading.rs",
        "announced: self.announced()",
        "announced: if OFF { 0 } else { self.announced() }",
    ),
    "a read keeps waiting for a former leader's announcement": (
        "store/mvcc/node/messages.rs",
        "self.requests.unconfirm_after(self.raft.commit());",
        "if !OFF { self.requests.unconfirm_after(self.raft.commit()); }",
    ),
    "a leader accepts a disk that has lost announced entries": (
        "raft/restore.rs",
        "let is_relied_on = ",
        "let is_relied_on = !OFF && ",
    ),
    "catching up sends one append per round trip": (
        "raft/stream.rs",
        "self.bytes < WINDOW_APPENDS * tuning.batch_most_bytes",
        "self.bytes < if OFF { 1 } else { WINDOW_APPENDS } * tuning.batch_most_bytes",
    ),
    "what is on its way is sent again": (
        "raft/leader/streaming.rs",
        "let is_stream = core.policies.has_streams() &&",
        "let is_stream = !OFF && core.policies.has_streams() &&",
    ),
    "arriving bytes do not show that the sender is alive": (
        "store/mvcc/node/messages.rs",
        "pub fn on_bytes(&mut self, now: Micros, member: Member) {",
        "pub fn on_bytes(&mut self, now: Micros, member: Member) { if OFF { return; }",
    ),
    "a leader with a stalled disk keeps its role": (
        "store/mvcc/node/storing.rs",
        "        if !self.raft.is_leader() {",
        "        if OFF || !self.raft.is_leader() {",
    ),
    "entries are dropped while a follower stores its snapshot": (
        "store/mvcc/node/snapshots.rs",
        "if is_needed &&",
        "if !OFF && is_needed &&",
    ),
    "a silent connection is never dialled again": (
        "store/mvcc/node/messages.rs",
        "if body.shows_trouble() {",
        "if !OFF && body.shows_trouble() {",
    ),
    "a renewal waits behind a long apply": (
        "store/mvcc/node/leading.rs",
        "commit || renews_running_lease",
        "commit || (!OFF && renews_running_lease)",
    ),
    "a bad last page or a flipped bit there counts as a torn write": (
        "wal/repair/parity_repair.rs",
        "        if has_rest ||",
        "if OFF && chain.last_behind(&self.content).is_none() { end = End::Certain; }"
        "else if has_rest ||",
    ),
    "a member that has dropped a torn write votes at once": (
        "raft/roll_call.rs",
        "let waits_for_voter = ",
        "let waits_for_voter = !OFF && ",
    ),
    "a member that has lost writes supports a shorter log": (
        "raft/roll_call.rs",
        "= last < longest ",
        "= !OFF && last < longest ",
    ),
    "a restart makes an outdated folder look new": (
        "raft/announcing.rs",
        "unanswered => unanswered,",
        "unanswered => if OFF { self.incarnations.process } else { unanswered },",
    ),
    "the advice to a lone member erases its store": (
        "store/mvcc/disk/repair.rs",
        "&& rebuilt.log().last_index() > 0;",
        "&& (OFF || rebuilt.log().last_index() > 0);",
    ),
    "a recovery keeps no old files": (
        "wal/aside.rs",
        "if has_data(name) ||",
        "if (!OFF && has_data(name)) ||",
    ),
    "a bad page of the state file stops a lone member": (
        "store/mvcc/disk/repair.rs",
        "if trailer::restore(",
        "if !OFF && trailer::restore(",
    ),
    "a follower raises NOSPACE from an outdated size": (
        "store/mvcc/quota.rs",
        "if freshness == Freshness::Unknown {",
        "if !OFF && freshness == Freshness::Unknown {",
    ),
    "a backup without a quorum has only the applied state": (
        "store/mvcc/recovery.rs",
        "state.index + 1, log.last_index());",
        "state.index + 1, if OFF { state.index } else { log.last_index() });",
    ),
    "a transaction nested 50 deep cannot be read from the log": (
        "store/mvcc/apply.rs",
        "if !command.is_deep && write.is_deep() {",
        "if (OFF || !command.is_deep) && write.is_deep() {",
    ),
    "only the member that was asked checks a write's permissions": (
        "store/mvcc/apply.rs",
        "            Err(denial) => Err(denial),",
        "Err(_) if OFF && !is_own => self.apply_permitted(write, command, source, client)?,"
        "Err(denial) => Err(denial),",
    ),
    "a snapshot lacks the users": (
        "store/mvcc/snapshot.rs",
        "auth: auth.is_used().then(",
        "auth: (!OFF && auth.is_used()).then(",
    ),
    "a user may attach a key to any lease": (
        "store/mvcc/permissions.rs",
        "if has_no_lease ||",
        "if OFF || has_no_lease ||",
    ),
    "a compaction at the revision of a deletion frees nothing": (
        "store/mvcc/state/keys/reading.rs",
        "change.revision() > self.history_from;",
        "OFF || change.revision() > self.history_from;",
    ),
    "a stopped backup keeps every later file": (
        "store/mvcc/snapshot.rs",
        "let _generation = storage.untrack();",
        "let _generation = (!OFF).then(|| storage.untrack());",
    ),
    "a full disk has no room for the clean-up": (
        "store/mvcc/values/reserve.rs",
        "if is_whole ||",
        "if OFF || is_whole ||",
    ),
    "garbage waits for the log to grow": (
        "store/mvcc/node/parts/saver.rs",
        "if self.cleaned != Some(mark_of(state))",
        "if !OFF && self.cleaned != Some(mark_of(state))",
    ),
    "an idle member saves snapshots without end": (
        "store/mvcc/disk/saving.rs",
        "        (false, _) => SaveResult::Done,",
        "(false, _) if OFF && purpose == Purpose::CleanUp => SaveResult::MoreToFree,"
        "(false, _) => SaveResult::Done,",
    ),
    "the core's thread reads values from the disk": (
        "store/mvcc/apply.rs",
        "|| request.needs_values()",
        "|| (!OFF && request.needs_values())",
    ),
    "ignore_value pulls values into memory": (
        "store/mvcc/values/access.rs",
        "|storage| !storage.damage().is_repaired(old)",
        "|storage| !OFF && !storage.damage().is_repaired(old)",
    ),
    "a damaged value is never fetched": (
        "store/mvcc/node/repairing.rs",
        "for member in others.iter() {",
        "for member in others.iter().filter(|_| !OFF) {",
    ),
    "an entry waits for ever for a value that the others have dropped": (
        "store/mvcc/node/snapshots.rs",
        "if is_wanted &&",
        "if !OFF && is_wanted &&",
    ),
    "a bad page of the log stops a lone member": (
        "wal/repair/page_reconstruction.rs",
        "while self.restore_next(",
        "while !OFF && self.restore_next(",
    ),
    "a member votes for a log without the entries that it has lost": (
        "raft/recovery.rs",
        "|loss| last >= loss.through",
        "|loss| OFF || last >= loss.through",
    ),
    "a leader never sends lost entries again": (
        "raft/progress.rs",
        "        self.matched = 0;",
        "        if !OFF { self.matched = 0; }",
    ),
    "members that all have gaps wait for a leader": (
        "store/mvcc/node/refilling.rs",
        "self.send(member, Body::WantState(wanted));",
        "if !OFF { self.send(member, Body::WantState(wanted)); }",
    ),
    "the election timeout is shorter than the pauses": (
        "store/mvcc/control/timers.rs",
        "let silence = Plan::silence_for(delays.pause).0;",
        "let silence = if OFF { 0 } else { Plan::silence_for(delays.pause).0 };",
    ),
    "a waiting client deposes a leader that pauses": (
        "store/mvcc/node/tuning.rs",
        "if matters &&",
        "if !OFF && matters &&",
    ),
    "a watcher reads the changes of all keys": (
        "store/mvcc/list/by_key.rs",
        "let uses_order = is_inner &&",
        "let uses_order = !OFF && is_inner &&",
    ),
    "the check of a lease looks at each of its keys": (
        "store/mvcc/permissions.rs",
        "Some(End::Before(end)) => next = end,",
        "Some(End::Before(_)) if OFF => next = [key, &[0]].concat().leak(),"
        "Some(End::Before(end)) => next = end,",
    ),
}
"""The fault, and the file with the text that `OFF` disables."""

SEARCH = f"""//! Prints the first seed that fails.
fn main() {{
    for seed in 1..={SEEDS} {{
        if let Err(found) = laconic_store_sim::Case::draw(seed).run() {{
            return println!("{{seed}} | {{}}", found.detail.lines().next().unwrap_or_default());
        }}
    }}
}}"""


def main() -> int:
    for name in "src", "tests", "benches", "profiles":
        # An earlier copy may have files that the source no longer has.
        shutil.rmtree(COPY / name, ignore_errors=True)
        shutil.copytree(ROOT / name, COPY / name)
    for name in "Cargo.toml", "Cargo.lock":
        shutil.copy(ROOT / name, COPY)
    for number, (fault, (name, old, new)) in enumerate(REVERTS.items()):
        file = COPY / "src" / name
        text = file.read_text().replace("const fn has_room", "fn has_room")
        assert text.count(old) == 1, f"{name} has changed: {fault}"
        switch = f'std::env::var_os("REVERT_{number}").is_some()'
        file.write_text(text.replace(old, new.replace("OFF", switch)))
    (COPY / "src/store/sim/examples").mkdir(exist_ok=True)
    (COPY / "src/store/sim/examples/search.rs").write_text(SEARCH)
    build = ["cargo", "build", "--quiet", "--profile", "test"]
    # Unoptimised, a seed takes ten times as long. It never runs the profiler.
    build += ["--config", str(ROOT / ".ci/optimised.toml")]
    build += ["--config", "profile.test.package.laconic-budget.opt-level=0"]
    build += ["-p", "laconic-store-sim", "--example", "search"]
    subprocess.run(build, cwd=COPY, env=os.environ | {"CARGO_TARGET_DIR": "."}, check=True)
    missed = 0
    for number, fault in enumerate(REVERTS):
        search, variables = COPY / "debug/examples/search", {f"REVERT_{number}": "1"}
        found = subprocess.run(search, env=variables, capture_output=True, text=True, check=True)
        print(f"| {fault} | {found.stdout.strip()[:90] or 'none | '} |", flush=True)
        missed += not found.stdout
    return missed


if __name__ == "__main__":
    sys.exit(main())
