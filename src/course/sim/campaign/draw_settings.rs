//! Generates the settings of a run: a profile, often with shorter times and some random changes.

use laconic_campaign::random_stream::RandomStream;
use laconic_raft::Tuning;
use laconic_raft::tuning::{Control, FanOut, HeartbeatAnswers, HeartbeatTo, Reads, ResendFrom};

use super::case::Options;

/// The largest cluster that runs at the course's pace. With short resend timeouts, more replicas
/// would overload the simulator.
pub(super) const MAX_PACED: usize = 9;

/// One of `items`.
pub(super) fn among<T: Copy>(random: &mut RandomStream, items: &[T]) -> T {
    items[random.below(items.len() as u64) as usize]
}

/// True once in `n`.
pub(super) fn one_in(random: &mut RandomStream, n: u64) -> bool {
    random.below(n) == 0
}

/// Picks a profile and varies its settings. Returns its name and the settings.
pub(super) fn draw_tuning(
    random: &mut RandomStream,
    replicas: usize,
    options: &Options,
) -> (&'static str, Tuning) {
    let place = random.below(options.profiles.len() as u64) as usize;
    let (name, mut tuning) = options.profiles[place].clone();
    // Within some seconds of virtual time more happens if timeouts are short.
    let longest = tuning.election_timeout_max_us;
    let parts: &[u64] = match longest {
        _ if replicas > MAX_PACED => &[1],
        2_000_001.. => &[4, 8],
        _ => &[1, 1, 2, 4],
    };
    change_if_valid(&mut tuning, |tuning| divide_times(tuning, among(random, parts)));
    if one_in(random, 2) {
        turn_some(random, &mut tuning);
    }
    (name, tuning)
}

/// Changes some settings at random.
fn turn_some(random: &mut RandomStream, tuning: &mut Tuning) {
    for setting in 0..SETTINGS {
        if one_in(random, 6) {
            let drawn = random.below(1 << 32);
            change_if_valid(tuning, |tuning| turn(tuning, setting, drawn));
        }
    }
}

/// Makes promises as long as they may be, and leases with them.
pub(super) fn lengthen_promise(tuning: &mut Tuning) {
    let spare = if tuning.inquiries > 0 { 0 } else { tuning.heartbeat_interval_us };
    let longest = tuning.election_timeout_min_us.saturating_sub(spare);
    change_if_valid(tuning, |tuning| {
        tuning.promise_us = longest;
        tuning.promise_under_load_us = 0;
        tuning.election_timeout_under_load_us = 0;
        tuning.reads = Reads::Lease;
        tuning.lease_margin_us = tuning.lease_margin_us.max(longest / 100 + 1);
    });
}

/// Confirms reads with a round of messages, so that no read depends on promises.
pub(super) fn confirm_reads(tuning: &mut Tuning) {
    change_if_valid(tuning, |tuning| tuning.reads = Reads::Confirm);
}

/// Turns off pre-votes and the features that need them. Without promises, this is the Raft paper's
/// election. With promises, a returning replica has a higher term, which the others must ignore.
pub(super) fn without_pre_vote(tuning: &mut Tuning, promises: bool) {
    change_if_valid(tuning, |tuning| {
        tuning.pre_vote = false;
        tuning.inquiries = 0;
        tuning.quiet = false;
        tuning.heartbeat_to = HeartbeatTo::Everyone;
        tuning.election_timeout_under_load_us = 0;
        tuning.promise_under_load_us = 0;
        let most = tuning.election_timeout_min_us.saturating_sub(tuning.heartbeat_interval_us);
        tuning.promise_us = if promises { tuning.promise_us.min(most) } else { 0 };
        if !promises {
            tuning.reads = Reads::Confirm;
            tuning.lease_margin_us = 0;
        }
    });
}

/// The Raft paper's behaviour: no pre-votes, promises or quorum check, and its election timeouts
/// (§9.3).
pub(super) fn as_in_the_paper(tuning: &mut Tuning) {
    without_pre_vote(tuning, false);
    change_if_valid(tuning, |tuning| {
        tuning.check_quorum = false;
        tuning.heartbeat_interval_us = tuning.heartbeat_interval_us.min(50_000);
        (tuning.election_timeout_min_us, tuning.election_timeout_max_us) = (150_000, 300_000);
    });
}

/// Batches go along chains, which are sent again as chains when something is lost.
pub(super) fn turn_to_chains(tuning: &mut Tuning, drawn: u64) {
    change_if_valid(tuning, |tuning| {
        tuning.fan_out = FanOut::Chain;
        tuning.chain_length = [0, 0, 2, 3][drawn as usize % 4];
        tuning.silence_is_loss_above_per_mille = [0, 0, 10, 50][(drawn >> 2) as usize % 4];
        tuning.batch_most_entries = [1, 2, 4, 16][(drawn >> 4) as usize % 4];
        tuning.pipeline_window = tuning.pipeline_window.max(16);
    });
}

/// The settings for a retuning: some random changes, or another profile.
pub(super) fn draw_other_tuning(
    random: &mut RandomStream,
    replicas: usize,
    tuning: &Tuning,
    options: &Options,
) -> Tuning {
    if one_in(random, 2) {
        return draw_tuning(random, replicas, options).1;
    }
    let mut other = tuning.clone();
    turn_some(random, &mut other);
    other
}

/// Applies `change` if the result is valid.
fn change_if_valid(tuning: &mut Tuning, change: impl FnOnce(&mut Tuning)) {
    let mut changed = tuning.clone();
    change(&mut changed);
    if changed.check().is_ok() {
        *tuning = changed;
    }
}

fn divide_times(tuning: &mut Tuning, by: u64) {
    for time in [
        &mut tuning.heartbeat_interval_us,
        &mut tuning.election_timeout_min_us,
        &mut tuning.election_timeout_max_us,
        &mut tuning.startup_silence_us,
        &mut tuning.promise_us,
        &mut tuning.promise_under_load_us,
        &mut tuning.election_timeout_under_load_us,
        &mut tuning.lease_margin_us,
        &mut tuning.linger_us,
        &mut tuning.probe_interval_us,
        &mut tuning.hold_time_us,
    ] {
        *time /= by;
    }
    tuning.resend_timeout_us = (tuning.resend_timeout_us / by).max(1_000);
}

/// How many settings [`turn`] knows.
const SETTINGS: u64 = 24;

/// Sets one setting to a value selected by `drawn`.
fn turn(tuning: &mut Tuning, setting: u64, drawn: u64) {
    fn of<T: Copy>(drawn: u64, items: &[T]) -> T {
        items[drawn as usize % items.len()]
    }
    let flag = drawn.is_multiple_of(2);
    match setting {
        0 => {
            let fan_outs = [FanOut::Broadcast, FanOut::Star, FanOut::Thrifty, FanOut::Chain];
            tuning.fan_out = of(drawn, &fan_outs);
        }
        1 => {
            tuning.chain_length = drawn % 4;
            tuning.chain_most_entries = drawn / 4 % 3;
        }
        2 => tuning.silence_is_loss_above_per_mille = of(drawn, &[0, 100, 300, 1_000]),
        3 => tuning.reads = of(drawn, &[Reads::Lease, Reads::Confirm]),
        4 => tuning.heartbeat_always = flag,
        5 => {
            let answers = [HeartbeatAnswers::Everyone, HeartbeatAnswers::Quorum];
            tuning.heartbeat_answers = of(drawn, &answers);
        }
        6 => tuning.resend_from = of(drawn, &[ResendFrom::Fixed, ResendFrom::RoundTrip]),
        7 => tuning.linger_us = of(drawn, &[0, 300, 10_000]),
        8 => {
            tuning.linger_enough_entries = of(drawn, &[0, 2, 5]);
            tuning.linger_burst_entries = drawn / 3 % 4;
        }
        9 => {
            tuning.linger_waited_us = of(drawn, &[0, 500, 20_000]);
            tuning.linger_pause_us = of(drawn / 3, &[0, 200, 5_000]);
        }
        10 => tuning.probe_interval_us = of(drawn, &[0, 1_000_000, 4_000_000]),
        11 => tuning.quorum_spares = of(drawn, &[0, 1, 20]),
        12 => tuning.batch_most_entries = of(drawn, &[1, 2, 16, 256]),
        13 => tuning.batch_most_bytes = of(drawn, &[1_000, 5_000, 60_000]),
        14 => tuning.pipeline_window = of(drawn, &[1, 2, 16]),
        15 => tuning.shared_acknowledgements = flag,
        16 => tuning.lag_most_entries = of(drawn, &[1, 8, 64]),
        17 => tuning.eager_commit = flag,
        18 => tuning.answer_window = of(drawn, &[1, 2, 16, 128]),
        19 => tuning.answer_interval_us = of(drawn, &[2_000, 5_000]),
        20 => tuning.inquiries = drawn % 4,
        21 => tuning.heartbeat_to = of(drawn, &[HeartbeatTo::Everyone, HeartbeatTo::Watchers]),
        22 => {
            tuning.promise_under_load_us = tuning.promise_us / 2;
            tuning.election_timeout_under_load_us = tuning.election_timeout_min_us / 2;
        }
        _ => tuning.control = of(drawn, &[Control::Static, Control::Adaptive]),
    }
}
