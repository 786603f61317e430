//! The settings that are worth a try: built-in profiles, sweeps, and remedies for a price.

use laconic_advice::Measure;
use laconic_budget::report::Change;
use laconic_budget::use_lease;
use laconic_campaign::random_stream::RandomStream;
use laconic_model::tuning_file;
use laconic_model::tuning_file::EMBEDDED;
use laconic_raft::Tuning;
use laconic_raft::tuning::{Control, FanOut, HeartbeatAnswers, HeartbeatTo, ResendFrom};
use laconic_records::{SettingChange, changed_settings};

/// Changes one setting, together with those without which it has no effect.
pub type Step = fn(&mut Tuning);

/// Which settings a search may change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Only timers and batching, which every Raft has. Timers that depend on those move too.
    TimersAndBatching,
    /// Also Laconic's own mechanisms.
    All,
}

/// The settings that have a counterpart in every Raft.
const TIMERS_AND_BATCHING: [&str; 8] = [
    "heartbeat_interval_us",
    "election_timeout_min_us",
    "election_timeout_max_us",
    "resend_timeout_us",
    "linger_us",
    "batch_most_entries",
    "batch_most_bytes",
    "pipeline_window",
];

// In both lists, the sweeps that usually cost nothing come first, so that the others do not use up
// the tolerated price or the room above the course's minimum.

const OWN_SWEEPS: &[&[Step]] = &[
    &[|it| it.heartbeat_always = false],
    &[|it| it.eager_commit = false],
    &[|it| it.shared_acknowledgements = true],
    &[|it| it.heartbeat_answers = HeartbeatAnswers::Quorum],
    &[|it| it.resend_from = ResendFrom::RoundTrip],
    &[|it| it.probe_interval_us = it.probe_interval_us.max(4_000_000)],
    &[|it| it.lag_most_entries = it.lag_most_entries.max(1_024)],
    &[use_lease],
    &[|it| it.fan_out = FanOut::Thrifty, |it| it.fan_out = FanOut::Chain],
    &[|it| it.quorum_spares = 0],
    &[|it| it.chain_length = 0],
    &[|it| it.chain_most_entries = 0],
    &[use_watchers],
    &[
        |it| it.heartbeat_interval_us = it.heartbeat_interval_us * 3 / 2,
        |it| it.heartbeat_interval_us = it.election_timeout_min_us,
    ],
    &[|it| it.election_timeout_under_load_us = 0],
    &[|it| it.promise_under_load_us = 0],
    &[|it| it.quiet = true],
];

const COMMON_SWEEPS: &[&[Step]] = &[
    &[|it| it.batch_most_entries = it.batch_most_entries.max(256)],
    &[|it| it.batch_most_bytes = it.batch_most_bytes.max(60_000)],
    &[
        |it| beat_at_most(it, 20),
        |it| beat_at_most(it, 10),
        |it| beat_at_most(it, 5),
        |it| beat_at_most(it, 3),
    ],
    &[|it| scale_timers(it, 1.5), |it| scale_timers(it, 3.0)],
    &[|it| it.resend_timeout_us *= 2, |it| it.resend_timeout_us *= 8],
    &[|it| it.pipeline_window = 1, |it| it.pipeline_window = 4, |it| it.pipeline_window = 64],
    &[
        |it| it.linger_us = 0,
        |it| linger(it, 250),
        |it| linger(it, 500),
        |it| linger(it, 1_000),
        |it| linger(it, 2_000),
        |it| linger(it, 10_000),
    ],
];

/// The figures that batching changes.
pub const LATENCIES: &[Measure] =
    &[Measure::P50LatencyUs, Measure::P99LatencyUs, Measure::AnswersPerSecond];

/// The steps that may improve some figures for the same messages.
pub const FASTER: [(Step, &[Measure]); 6] = [
    (|it| it.linger_us = 0, LATENCIES),
    (|it| it.batch_most_entries = it.batch_most_entries.max(256), LATENCIES),
    (|it| it.pipeline_window = it.pipeline_window.max(64), LATENCIES),
    (hasten_under_load, &Measure::FAILOVERS),
    (resend_sooner, LATENCIES),
    (widen, LATENCIES),
];

/// The steps that a long search takes by a random factor.
const NUDGES: &[fn(&mut Tuning, f64)] = &[
    scale_timers,
    |it, by| scale(&mut it.heartbeat_interval_us, by),
    |it, by| scale(&mut it.election_timeout_max_us, by),
    |it, by| scale(&mut it.resend_timeout_us, by),
    |it, by| scale(&mut it.probe_interval_us, by),
    |it, by| scale(&mut it.promise_us, by),
    |it, by| scale(&mut it.promise_under_load_us, by),
    |it, by| linger(it, (it.linger_us.max(200) as f64 * by * by / 50.0) as u64 * 50),
    |it, by| it.pipeline_window = (it.pipeline_window as f64 * by * by).ceil() as u64,
    |it, by| it.chain_most_entries = (it.chain_most_entries.max(1) as f64 * by * by) as u64,
];

impl Scope {
    /// The values to try, one list for each setting.
    pub fn sweeps(self) -> impl Iterator<Item = &'static [Step]> {
        let own = if self == Scope::All { OWN_SWEEPS } else { &[] };
        own.iter().chain(COMMON_SWEEPS).copied()
    }

    /// Whether it has all these `changes`.
    pub fn covers(self, changes: &[Change]) -> bool {
        self == Scope::All || changes.iter().all(|it| TIMERS_AND_BATCHING.contains(&it.setting))
    }

    /// Whether it may advise `tuning`. Most Rafts campaign without asking the leader first, so a
    /// timeout must outlast two lost heartbeats, unless it does not in the `base` either.
    pub fn allows(self, base: &Tuning, tuning: &Tuning) -> bool {
        let share =
            |it: &Tuning| it.heartbeat_interval_us as f64 / it.election_timeout_min_us as f64;
        self == Scope::All || share(tuning) <= 1.01 * share(base).max(1.0 / 3.0)
    }

    /// The steps that may improve `figure`.
    pub fn remedies(self, figure: Measure) -> &'static [Step] {
        // No timer makes up for the price of another timer.
        if self == Scope::TimersAndBatching {
            return &[];
        }
        match figure {
            Measure::FailoverUs => &[shorten_promise, |it| scale_timers(it, 0.5)],
            Measure::SilentFailoverUs => &[|it| scale_timers(it, 0.8), |it| scale_timers(it, 0.5)],
            Measure::NeedlessElections | Measure::NeedlessElectionsPerDay => {
                &[|it| it.inquiries += 2, |it| scale_timers(it, 2.0)]
            }
            Measure::P99LatencyUs | Measure::LossP99LatencyUs | Measure::ExactP99LatencyUs => {
                &[resend_sooner, widen, shorten_promise]
            }
            _ => &[widen],
        }
    }
}

/// Leaves at most this `count` of heartbeats in an election timeout.
fn beat_at_most(tuning: &mut Tuning, count: u64) {
    let interval_us = tuning.election_timeout_min_us / count;
    tuning.heartbeat_interval_us = tuning.heartbeat_interval_us.max(interval_us);
}

/// A wait is of use only if a batch can take what arrives in it.
pub fn linger(tuning: &mut Tuning, wait_us: u64) {
    tuning.linger_us = wait_us;
    tuning.batch_most_entries = tuning.batch_most_entries.max(256);
}

/// Appends show that the leader is alive, so a busy follower needs less patience than an idle one.
fn hasten_under_load(tuning: &mut Tuning) {
    let course = Tuning::course();
    if tuning.election_timeout_under_load() > course.election_timeout_under_load() {
        tuning.election_timeout_under_load_us = course.election_timeout_under_load_us;
        tuning.promise_under_load_us =
            tuning.promise_under_load().0.min(course.promise_under_load_us);
    }
}

/// Followers that get no heartbeats must ask the leader before they campaign (R30).
fn use_watchers(tuning: &mut Tuning) {
    tuning.heartbeat_to = HeartbeatTo::Watchers;
    tuning.inquiries = tuning.inquiries.max(2);
    tuning.pre_vote = true;
    tuning.check_quorum = true;
}

fn shorten_promise(tuning: &mut Tuning) {
    tuning.promise_under_load_us = tuning.promise_under_load().0 / 2;
}

/// The measured round trip raises this timeout where it is too short.
fn resend_sooner(tuning: &mut Tuning) {
    tuning.resend_from = ResendFrom::RoundTrip;
    tuning.resend_timeout_us = (tuning.resend_timeout_us / 2).clamp(1_000, 2_000);
}

/// Whether `tuning` resends sooner than `base`, and does not adapt to the round trip. No rerun
/// shows a harm in that, but on a busy machine nearly every append would be sent several times.
pub fn is_fragile(base: &Tuning, tuning: &Tuning) -> bool {
    tuning.resend_from == ResendFrom::Fixed && tuning.resend_timeout_us < base.resend_timeout_us
}

/// Whether a clearly shorter pause of the leader causes an election with `tuning` than with `base`.
/// No rerun shows that, but a busy machine does.
pub fn is_hasty(base: &Tuning, tuning: &Tuning) -> bool {
    4 * tuning.election_timeout_under_load().0 < 3 * base.election_timeout_under_load().0
}

/// Sends a batch directly to more followers.
fn widen(tuning: &mut Tuning) {
    match tuning.fan_out {
        FanOut::Chain => tuning.fan_out = FanOut::Thrifty,
        FanOut::Thrifty => tuning.quorum_spares += 1,
        FanOut::Star | FanOut::Broadcast => {}
    }
}

/// People read these values, so they are rounded to milliseconds.
fn scale(time_us: &mut u64, factor: f64) {
    *time_us = (*time_us as f64 * factor / 1e3).ceil() as u64 * 1_000;
}

/// Multiplies the heartbeat interval, and all timers that depend on it.
pub fn scale_timers(tuning: &mut Tuning, factor: f64) {
    if factor == 1.0 {
        return;
    }

    let scale = |time_us: &mut u64| scale(time_us, factor);
    scale(&mut tuning.heartbeat_interval_us);
    scale(&mut tuning.election_timeout_min_us);
    scale(&mut tuning.election_timeout_max_us);
    scale(&mut tuning.election_timeout_under_load_us);
    scale(&mut tuning.promise_us);
    scale(&mut tuning.promise_under_load_us);
    if tuning.control == Control::Adaptive {
        scale(&mut tuning.detection_target_us);
    }

    // The margin protects reads, so it grows with the promise and never shrinks.
    if factor > 1.0 {
        scale(&mut tuning.lease_margin_us);
    }
}

/// `tuning` after `step`, with the dependent timers moved into their ranges. Returns `None` if the
/// result still breaks a rule.
pub fn changed(tuning: &Tuning, step: impl FnOnce(&mut Tuning)) -> Option<Tuning> {
    let mut new = tuning.clone();
    step(&mut new);

    new.resend_timeout_us = new.resend_timeout_us.min(new.heartbeat_interval_us);
    if new.inquiries > 0 {
        let longest_us = new.election_timeout_min_us.checked_sub(2 * new.resend_timeout_us)?;
        new.heartbeat_interval_us = new.heartbeat_interval_us.min(longest_us);
    } else {
        new.heartbeat_interval_us = new.heartbeat_interval_us.min(new.election_timeout_min_us / 2);
        let longest_us = new.election_timeout_min_us.checked_sub(new.heartbeat_interval_us)?;
        new.promise_us = new.promise_us.min(longest_us);
    }
    new.promise_under_load_us = new.promise_under_load_us.min(new.promise_us);
    if new.election_timeout_under_load_us > 0 {
        let least_us = new.promise_under_load().0;
        let under_load_us = new.election_timeout_under_load_us.max(least_us);
        new.election_timeout_under_load_us = under_load_us.min(new.election_timeout_min_us);
    }
    if new.probe_interval_us > 0 {
        new.probe_interval_us = new.probe_interval_us.max(new.heartbeat_interval_us);
    }

    new.check().is_ok().then_some(new)
}

/// The other valid settings that each of `steps` makes of `tuning`.
pub fn after_each(tuning: &Tuning, steps: &[Step]) -> Vec<Tuning> {
    steps.iter().filter_map(|step| changed(tuning, step)).filter(|new| new != tuning).collect()
}

/// `tuning` after up to three random steps; `None` if that breaks a rule.
pub fn nudged(tuning: &Tuning, random: &mut RandomStream) -> Option<Tuning> {
    let steps = Vec::from_iter(Scope::All.sweeps().flatten().copied().chain(FASTER.map(|it| it.0)));
    changed(tuning, |new| {
        for _ in 0..=random.below(3) {
            let factor = 2_f64.powf(random.below(2_001) as f64 / 1e3 - 1.0);
            match random.below(3) {
                0 => random.pick(&steps).into_iter().for_each(|step| step(new)),
                _ => random.pick(NUDGES).into_iter().for_each(|nudge| nudge(new, factor)),
            }
        }
    })
}

/// The built-in profiles with their names.
pub fn built_in() -> impl Iterator<Item = (&'static str, Tuning)> {
    EMBEDDED.iter().filter_map(|(name, _)| Some((*name, tuning_file::load(name).ok()?.tuning)))
}

/// The built-in profiles, with those settings of `base` that describe the user's machines. Each
/// also comes with the election timeout of `base`, which decides how soon a silent leader is
/// replaced. The profiles that are wasteful on purpose are left out.
pub fn profiles_for(base: &Tuning) -> Vec<Tuning> {
    let adopt = |tuning: &mut Tuning| {
        tuning.startup_silence_us = base.startup_silence_us;
        tuning.hold_time_us = base.hold_time_us;
        tuning.answer_window = base.answer_window;
        tuning.answer_interval_us = base.answer_interval_us;
        tuning.waiting_most_requests = base.waiting_most_requests;
        tuning.lease_margin_us = tuning.lease_margin_us.max(base.lease_margin_us);
        if tuning.election_timeout_under_load_us > 0 {
            tuning.election_timeout_under_load_us = base.election_timeout_under_load().0;
        }
    };
    let retime = |tuning: &mut Tuning| {
        set_election_timeout(tuning, base.election_timeout_min_us);
        adopt(tuning);
    };

    let frugal = built_in().filter(|(_, it)| !it.heartbeat_always && !it.eager_commit);
    let mut profiles = Vec::from_iter(frugal.filter_map(|(_, it)| changed(&it, adopt)));
    let retimed = Vec::from_iter(profiles.iter().filter_map(|it| changed(it, retime)));
    profiles.extend(retimed);
    profiles
}

/// Sets the shortest election timeout, and moves all other timers in proportion.
pub fn set_election_timeout(tuning: &mut Tuning, timeout_us: u64) {
    scale_timers(tuning, timeout_us as f64 / tuning.election_timeout_min_us as f64);
    tuning.election_timeout_min_us = timeout_us;
}

/// The settings that differ between `before` and `after`.
pub fn changes(before: &Tuning, after: &Tuning) -> Vec<Change> {
    // A change needs a name that lives for ever, and the default profile has each name on a line.
    let names = || EMBEDDED[0].1.lines().filter_map(|line| line.split(' ').next());
    let change = |SettingChange { name, before, after }| {
        Some(Change { setting: names().find(|known| *known == name)?, from: before, to: after })
    };
    changed_settings(before, after).into_iter().filter_map(change).collect()
}
