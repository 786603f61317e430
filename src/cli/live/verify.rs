//! `laconic budget --verify`: replays the observed requests with each suggested setting.

use laconic_history::counts::{Observation, mean_sync};
use laconic_mvcc::control::Goals;
use laconic_mvcc::node::Settings;
use laconic_raft::Micros;
use laconic_raft::tuning::Reads;
use laconic_store_budget::{Finding, Verified, arrivals, leader_of};
use laconic_store_sim::{Arrival, Replay};

/// The simulator keeps every write, so it replays at most this many, each at most this large.
const MAX_ARRIVALS: usize = 5_000;
const MAX_VALUE_BYTES: u32 = 4_096;
const LONGEST_REPLAY: Micros = Micros::from_seconds(600);

fn settings(goals: Goals, timeout: Micros) -> Settings {
    let mut settings = Settings::with(goals, timeout);
    settings.tuning.reads = Reads::Confirm;
    settings
}

pub fn verify(all: &[Observation], findings: &mut [Finding]) -> Result<(), String> {
    let Some(leader) = leader_of(all) else {
        return Ok(());
    };
    let members = leader.members.len().max(1);
    let sync = mean_sync(all).unwrap_or(Micros(1_000));
    let place = |rank| leader.members.range(..rank).count();
    let (seen, length) = arrivals(all);
    let span = seen.get(MAX_ARRIVALS).map_or(length, |it| it.at).min(LONGEST_REPLAY);
    let start = length.since(span);
    let latest = seen.iter().filter(|it| it.at >= start).take(MAX_ARRIVALS);
    let arrivals = latest.map(|seen| Arrival {
        at: seen.at.since(start),
        // The replay's leader is member 0.
        member: (place(all[seen.observer].rank) + members - place(leader.rank)) % members,
        write_bytes: seen.write_bytes.map(|size| size.min(MAX_VALUE_BYTES).into()),
    });
    // A measured round trip includes the follower's sync, which the simulator adds itself.
    let fastest = leader.members.values().filter_map(|peer| peer.round_trip).min();
    let round_trip = fastest.unwrap_or_default().since(sync).max(Micros(200));
    let replay =
        Replay { members: members as u64, round_trip, sync, arrivals: arrivals.collect(), span };
    for finding in findings {
        let Some(goals) = finding.goals else { continue };
        let [before, after] =
            [leader.goals, goals].map(|goals| replay.run(settings(goals, leader.timeout)));
        let both = [before?, after?];
        finding.verified = Some(Verified {
            messages: both.map(|run| run.messages),
            syncs: both.map(|run| run.syncs),
            latency_us: both.map(|run| run.latency.0),
        });
    }
    Ok(())
}
