//! Makes the evidence of a healthy cluster, for a test to spoil.

use std::ops::Range;

use laconic_doctor::SCREEN_LINES;
use laconic_doctor::*;
use laconic_history::counts::{Observation, Peer, Tally};
use laconic_history::*;
use laconic_raft::Micros;

/// A midnight.
const START: u64 = 1_699_920_000;
pub const ALL: Range<u8> = 0..3;
pub const LEADER: Range<u8> = 0..1;
pub const FOLLOWER: Range<u8> = 2..3;
/// The last seconds of [`World::new`].
pub const LATE: Range<u64> = 80..100;
pub const ONCE: Range<u64> = 80..81;
pub const CLIENT: &str = "10.0.0.7";

pub const fn time(second: u64) -> Micros {
    Micros::from_seconds(START + second)
}

/// A healthy slice of the member with this `rank`. m0 leads.
pub fn calm(rank: u8, seconds: Range<u64>) -> Slice {
    Slice {
        period: Period::new(time(seconds.start), time(seconds.end)),
        total: Tally { requests: 20 * (seconds.end - seconds.start), ..Tally::default() },
        syncs: Work { count: 20, time_us: 20_000, longest_us: 2_000 },
        links: ALL.filter(|to| *to != rank).map(|to| (to, Link::default())).collect(),
        standing: ClusterStatus { leader: Some(0), ..ClusterStatus::default() },
        ..Slice::default()
    }
}

/// Adds requests to all tables of `slice`.
pub fn add_use(slice: &mut Slice, who: &str, operation: Operation, what: &str, tally: Tally) {
    let row = UsageRow { tally, ..UsageRow::default() };
    let client = UsageRow { who: who.into(), ..row.clone() };
    slice.total.add(&tally);
    client.add_to(&mut slice.clients);
    UsageRow { operation, ..row }.add_to(&mut slice.operations);
    UsageRow { operation, what: what.into(), ..client }.add_to(&mut slice.sources);
}

/// A link whose probe had these round trips.
pub fn probed(fastest_probe_us: u64, longest_probe_us: u64) -> Link {
    Link { probes: 1, fastest_probe_us, longest_probe_us, ..Link::default() }
}

pub fn requests(requests: u64) -> Tally {
    Tally { requests, ..Tally::default() }
}

pub fn slow(slice: &mut Slice, wait: Wait, longest_us: u64) {
    slice.total.slow = 10;
    slice.slow.push(SlowRequests { wait, count: 10, longest_us });
}

/// A level of which the client holds this much.
pub fn held(value: u64, limit: u64, amount: u64) -> Level {
    let holders = vec![Holder { who: CLIENT.into(), what: String::new(), amount }];
    Level { holders, ..Level::new(value, limit) }
}

pub fn verdicts(diagnosis: &Diagnosis) -> Vec<(Kind, Severity)> {
    diagnosis.troubles.iter().map(|trouble| (trouble.kind, trouble.severity)).collect()
}

/// Diagnoses `evidence`, and checks what must hold for every diagnosis.
pub fn diagnose(evidence: &Evidence, period: Period) -> Diagnosis {
    let diagnosis = Diagnosis::of(evidence, period);
    let mut hidden = evidence.clone();
    hidden.hide_names();
    let decisions = |troubles: &[Trouble]| {
        let decided =
            |it: &Trouble| (it.kind, it.severity, it.is_ongoing, it.is_hurting, it.failed);
        Vec::from_iter(troubles.iter().map(decided))
    };
    let of_hidden = decisions(&Diagnosis::troubles(&hidden, period));
    assert_eq!(of_hidden, decisions(&diagnosis.troubles), "hidden names change the verdict");

    let text = laconic_util::terminal::text(&answer(&diagnosis));
    let screen = String::from_iter(text.lines().take(SCREEN_LINES));
    for trouble in diagnosis.troubles.iter().filter(|trouble| trouble.is_current()) {
        assert!(screen.contains(trouble.headline.split(':').next().unwrap()), "{text}");
    }
    diagnosis
}

/// Three members that have just been asked.
pub struct World {
    pub evidence: Evidence,
}

impl World {
    /// 100 healthy seconds.
    pub fn new() -> World {
        World::of(100, 1)
    }

    /// `count` healthy slices of `length` seconds.
    pub fn of(count: u64, length: u64) -> World {
        let peer = |rank| (rank, Peer { name: format!("m{rank}"), ..Peer::default() });
        let member = |rank| {
            let members = ALL.map(peer).collect();
            let state =
                Observation { rank, members, is_leader: rank == 0, ..Observation::default() };
            let slices = (0..count).map(|at| calm(rank, at * length..(at + 1) * length)).collect();
            MemberHistory { state, now: time(count * length), slices, ..MemberHistory::default() }
        };
        let members = ALL.map(member).collect();
        World { evidence: Evidence { members, is_live: true, ..Evidence::default() } }
    }

    /// Changes the slices of `ranks` that begin in these `seconds`. `change` also gets that second.
    pub fn each(
        &mut self,
        ranks: Range<u8>,
        seconds: Range<u64>,
        change: impl Fn(u64, &mut Slice),
    ) {
        let members = self.evidence.members.iter_mut().filter(|it| ranks.contains(&it.state.rank));
        for slice in members.flat_map(|member| &mut member.slices) {
            let second = slice.period.from.0 / 1_000_000 - START;
            if seconds.contains(&second) {
                change(second, slice);
            }
        }
    }

    pub fn event(&mut self, ranks: Range<u8>, second: u64, event: &Event) {
        self.each(ranks, second..second + 1, |_, it| it.events.push((time(second), event.clone())));
    }

    /// Sets a level of the leader in each second.
    pub fn level(&mut self, resource_kind: ResourceKind, level: impl Fn(u64) -> Level) {
        self.each(LEADER, 0..u64::MAX, |second, it| {
            drop(it.levels.insert(resource_kind, level(second)))
        });
    }

    /// Sets the leader's link to the follower.
    pub fn link(&mut self, seconds: Range<u64>, link: &Link) {
        self.each(LEADER, seconds, |_, slice| drop(slice.links.insert(2, link.clone())));
    }

    /// The client does this in each of the last seconds.
    pub fn load(&mut self, operation: Operation, tally: Tally) {
        self.each(LEADER, LATE, |_, slice| add_use(slice, CLIENT, operation, "/jobs/", tally));
    }

    /// A request of `who` fails in each of these `seconds`.
    pub fn fail(&mut self, seconds: Range<u64>, who: &str, kind: ErrorKind, text: &str) {
        let row =
            Failures { kind, text: text.into(), who: who.into(), count: 1, ..Failures::default() };
        self.each(LEADER, seconds, |_, slice| row.clone().add_to(&mut slice.errors));
    }

    /// The member with this `rank` does not run in these `seconds`.
    pub fn stop(&mut self, rank: u8, seconds: Range<u64>) {
        let gap = Period::new(time(seconds.start), time(seconds.end));
        for member in self.evidence.members.iter_mut().filter(|it| it.state.rank == rank) {
            member.slices.retain(|slice| !slice.period.overlaps(gap));
        }
        let refused = Link { down_us: 1_000_000, refusals: 2, ..Link::default() };
        self.each(ALL, seconds, |_, slice| drop(slice.links.insert(rank, refused.clone())));
    }

    /// The same, and then it starts again.
    pub fn restart(&mut self, rank: u8, seconds: Range<u64>, after: ExitKind) {
        let own = rank..rank + 1;
        self.stop(rank, seconds.clone());
        if after == ExitKind::Stop {
            self.event(own.clone(), seconds.start - 1, &Event::Stopped { failure: String::new() });
        }
        let started = Event::Started { after, number: seconds.end as u32, memory_kills: None };
        self.event(own.clone(), seconds.end, &started);
        self.event(own, seconds.end, &Event::Ready);
    }

    pub fn diagnose(&self) -> Diagnosis {
        diagnose(&self.evidence, Period::ALWAYS)
    }

    /// The only trouble.
    pub fn trouble(&self) -> Trouble {
        let troubles = self.diagnose().troubles;
        assert_eq!(troubles.len(), 1, "{troubles:#?}");
        troubles[0].clone()
    }
}
