//! A replica's controller, which chooses settings from measurements.

use laconic_raft::tuning::{Control, FanOut, HeartbeatAnswers, HeartbeatTo, ResendFrom};
use laconic_raft::{Event, Micros, Raft, Tuning};
use laconic_records::{Decision, Fact, Reason, Record, Setting, SettingChange, changed_settings};
use laconic_util::percentile::median;

use super::heartbeats::{self, Goal, Link, PARTS_OF_LATENESS, Plan};
use super::linger::Linger;
use super::spending::Spending;

/// The minimum time between two decisions.
const INTERVAL: Micros = Micros::from_millis(100);
/// A time is kept if it would change by less than 1/`HYSTERESIS`.
const HYSTERESIS: u64 = 8;
/// The window of the average sync time, in syncs.
const SYNCS: u64 = 16;
/// The resend timeout is at most the detection target divided by this.
const RESENDS_IN_DETECTION: u64 = 32;
/// Adequate heartbeat settings are kept while they cost at most this multiple of the best.
const MAX_EXTRA_COST: f64 = 1.1;
/// The minimum resend timeout. A busy process cannot reply faster.
const MIN_RESEND_US: u64 = 2_000;
/// The minimum on a lossy network, where a needless resend costs less than waiting.
const MIN_RESEND_WHEN_LOSSY_US: u64 = 1_200;
/// Above this loss the network counts as lossy.
const MAX_PATIENT_LOSS_PPM: u64 = 25_000;
/// Above this loss one follower more than f gets a batch.
const MAX_BARE_LOSS_PPM: u64 = 150_000;

/// Sets a replica's settings as it runs: a fold over the replica's own records and its core's
/// measurements, stepped with time like the core. It sends nothing.
#[derive(Clone, Debug)]
pub struct Controller {
    count: usize,
    linger: Linger,
    /// What a batch costs at present, in microseconds of waiting.
    price_us: u64,
    /// How long this replica's disk takes, on average; zero without one.
    sync: Micros,
    /// What the cluster spends against the profile's limits.
    spending: Spending,
    /// The profile's own price of a message and detection target, and what they were set to last.
    own: [u64; 2],
    set: [u64; 2],
    /// When the next decision may be made.
    next_at: Micros,
}

impl Controller {
    /// For a replica in a cluster of `count`; `None` if `tuning` says that settings are static.
    pub fn new(tuning: &Tuning, count: usize, now: Micros) -> Option<Controller> {
        if tuning.control == Control::Static {
            return None;
        }
        let price_us = batch_price_us(tuning, count);
        let own = [tuning.message_price_us, tuning.detection_target_us];
        Some(Controller {
            count,
            linger: Linger::new(price_us),
            price_us,
            sync: Micros(0),
            spending: Spending::new(count, now),
            own,
            set: own,
            next_at: now + INTERVAL,
        })
    }

    /// Takes note of what the replica has recorded.
    pub fn observe(&mut self, record: &Record) {
        self.spending.observe(record);
        match record.fact {
            Fact::Taken { .. } => self.linger.on_arrival(record.at),
            Fact::State(Event::BatchSent { .. }) => self.linger.on_flush(record.at),
            Fact::Stored { took, .. } => {
                self.sync = Micros((self.sync.0 * (SYNCS - 1) + took.0) / SYNCS);
            }
            // What waited at an earlier leadership of this replica is gone.
            Fact::State(Event::BecameLeader { .. }) => self.linger = Linger::new(self.price_us),
            _ => {}
        }
    }

    /// Whether it is time for a decision.
    pub fn is_due(&self, now: Micros) -> bool {
        now >= self.next_at
    }

    /// What the settings of `raft` should be, and why, setting by setting. Nothing, if they may
    /// stay.
    pub fn decide(&mut self, now: Micros, raft: &Raft) -> Option<(Tuning, Vec<Decision>)> {
        self.next_at = now + INTERVAL;
        let (before, link) = (raft.tuning(), link_of(raft));
        let after = self.wanted(before, link, now, raft.is_leader());
        let is_news = after != *before && after.check().is_ok();
        let kept = if is_news { &after } else { before };
        self.set = [kept.message_price_us, kept.detection_target_us];
        if !is_news {
            return None;
        }
        let decisions = decisions(before, &after, link, now, self.spending.measured());
        Some((after, decisions))
    }

    /// What the settings should be after `before`.
    fn wanted(&mut self, before: &Tuning, link: Link, now: Micros, leads: bool) -> Tuning {
        let mut after = before.clone();
        self.settle_once(&mut after);
        self.keep_limits(&mut after, now, leads);
        choose_resend(&mut after, link);
        self.choose_fan_out(&mut after, link);
        self.choose_heartbeats(&mut after, before, link, leads);
        self.choose_linger(&mut after, leads);
        after
    }

    /// Sets the settings that are best at any load, and disables those that the message price
    /// replaces.
    fn settle_once(&self, tuning: &mut Tuning) {
        tuning.heartbeat_always = false;
        tuning.heartbeat_answers = HeartbeatAnswers::Quorum;
        tuning.pre_vote = true;
        tuning.check_quorum = true;
        tuning.batch_most_entries = tuning.batch_most_entries.max(256);
        tuning.chain_most_entries = 0;
        tuning.shared_acknowledgements = true;
        tuning.eager_commit = false;
        tuning.resend_from = ResendFrom::RoundTrip;
        tuning.silence_is_loss_above_per_mille = 40;
    }

    /// Adjusts price and detection target to keep the profile's limits. A value set from outside
    /// becomes the new base.
    fn keep_limits(&mut self, tuning: &mut Tuning, now: Micros, leads: bool) {
        let found = [tuning.message_price_us, tuning.detection_target_us];
        for (place, value) in found.into_iter().enumerate() {
            if value != self.set[place] {
                self.own[place] = value;
            }
        }
        if leads {
            self.spending.judge(tuning, now);
            let [price_us, target_us] = self.own;
            tuning.message_price_us = self.spending.price_us(price_us);
            tuning.detection_target_us = self.spending.detection_us(target_us);
        }
    }

    /// Chooses between a chain and direct sends. A chain saves f − 1 messages a batch and adds as
    /// many half round trips. Its hops also wait for each other's syncs, which are assumed to take
    /// as long as the local ones. The saving holds under loss too, until the core switches to
    /// direct sends (rules R16, R32).
    fn choose_fan_out(&mut self, tuning: &mut Tuning, link: Link) {
        let longer = link.round_trip.map_or(0, |trip| (trip + self.sync).0 / 2);
        let is_chain = tuning.fan_out == FanOut::Chain;
        // A margin of a quarter in each direction prevents oscillation.
        let quarters = if is_chain { 5 } else { 3 };
        let pays = longer <= tuning.message_price_us * quarters / 4;
        tuning.fan_out = if pays { FanOut::Chain } else { FanOut::Thrifty };
        tuning.chain_length = 0;
        let spares = is_above(link.loss_ppm, MAX_BARE_LOSS_PPM, tuning.quorum_spares > 0);
        tuning.quorum_spares = u64::from(spares && tuning.fan_out == FanOut::Thrifty);
        let price_us = batch_price_us(tuning, self.count);
        if price_us != self.price_us {
            self.price_us = price_us;
            self.linger.set_price(price_us);
        }
    }

    /// Heartbeats for the detection that is wanted. From where the settings are, the timeout at
    /// most doubles or halves at once.
    ///
    /// Adequate settings are kept while they cost little more than the best, because measured loss
    /// fluctuates. A follower measures no loss and keeps its last settings.
    fn choose_heartbeats(&self, tuning: &mut Tuning, before: &Tuning, link: Link, leads: bool) {
        if !leads && before.inquiries > 0 {
            return;
        }
        let now = before.election_timeout_min_us;
        let wanted = tuning.detection_target_us.clamp(now / 2, now * 2);
        let goal = Goal {
            detection: Micros(wanted),
            wrong_elections_per_day: tuning.wrong_elections_per_day,
        };
        let plan = heartbeats::plan(goal, self.count, link, tuning.resend_timeout());
        let kept = plan_of(before);
        let resend_timeout = Micros(before.resend_timeout_us);
        let cost = |plan: &Plan| plan.messages_per_second(self.count, link, resend_timeout);
        let latest = plan.detection(link, resend_timeout).max(goal.detection);
        // Round trips fluctuate too.
        let latest = latest + Micros(latest.0 / PARTS_OF_LATENESS);
        // A heartbeat may be late by two resends (rule R28), which may have become longer.
        let late = Micros(tuning.resend_timeout_us * 2);
        let stays = tuning.heartbeat_to == HeartbeatTo::Watchers
            && kept.heartbeat_interval + late <= kept.election_timeout_min
            && kept.detection(link, resend_timeout) <= latest
            && kept.inquiries <= plan.inquiries
            && kept.is_seldom_wrong(goal, self.count, link)
            && cost(&kept) <= cost(&plan) * MAX_EXTRA_COST;
        if !stays {
            apply(tuning, plan, link);
        }
    }

    fn choose_linger(&self, tuning: &mut Tuning, leads: bool) {
        if leads {
            tuning.set_linger_rule(self.linger.rule());
        }
    }
}

/// Three round trips are a lost message, and two where much is lost. On long ways the core goes by
/// what it measures of each follower (`resend_from`), and the setting, on which heartbeats are
/// planned, stays small beside the time in which a death is to be noticed.
fn choose_resend(tuning: &mut Tuning, link: Link) {
    let Some(trip) = link.round_trip else {
        return;
    };
    let was_lossy = tuning.resend_timeout_us < MIN_RESEND_US;
    let is_lossy = is_above(link.loss_ppm, MAX_PATIENT_LOSS_PPM, was_lossy);
    let (trips, least) = if is_lossy { (2, MIN_RESEND_WHEN_LOSSY_US) } else { (3, MIN_RESEND_US) };
    let most = (tuning.detection_target_us / RESENDS_IN_DETECTION).max(least);
    let wanted = Micros((trip.0 * trips).clamp(least, most));
    if !is_near(tuning.resend_timeout_us, wanted) {
        tuning.resend_timeout_us = wanted.0;
    }
}

/// Whether `measured` lies above `limit`; once it does, until it has fallen by a quarter more, so
/// that a choice does not swing.
const fn is_above(measured: u64, limit: u64, was_above: bool) -> bool {
    let quarters = if was_above { 3 } else { 4 };
    measured * 4 > limit * quarters
}

fn is_near(value: u64, wanted: Micros) -> bool {
    value.abs_diff(wanted.0) <= wanted.0 / HYSTERESIS
}

/// The plan that the settings follow.
fn plan_of(tuning: &Tuning) -> Plan {
    Plan {
        inquiries: tuning.inquiries,
        heartbeat_interval: tuning.heartbeat_interval(),
        election_timeout_min: tuning.election_timeout_min(),
        election_timeout_max: Micros(tuning.election_timeout_max_us),
    }
}

/// Sets the settings that a plan names, and those that are tied to them (rules R18, R28, R30).
fn apply(tuning: &mut Tuning, plan: Plan, link: Link) {
    tuning.inquiries = plan.inquiries;
    tuning.heartbeat_to = HeartbeatTo::Watchers;
    tuning.heartbeat_interval_us = plan.heartbeat_interval.0;
    tuning.election_timeout_min_us = plan.election_timeout_min.0;
    tuning.election_timeout_max_us = plan.election_timeout_max.0;
    tuning.promise_us = plan.election_timeout_min.0;
    // A lease begins when its round does, and is there when that is answered.
    let least = (tuning.lease_margin_us * 2).max(link.round_trip.map_or(0, |trip| trip.0 * 3));
    tuning.promise_under_load_us = (tuning.promise_us / 4).max(least).min(tuning.promise_us);
    tuning.election_timeout_under_load_us = 0;
    tuning.probe_interval_us = tuning.heartbeat_interval_us * 4;
    tuning.resend_timeout_us = tuning.resend_timeout_us.min(tuning.heartbeat_interval_us);
}

/// What the leader has measured of its followers: the middle of those that answer.
fn link_of(raft: &Raft) -> Link {
    let mut trips: Vec<Micros> = Vec::new();
    let mut losses: Vec<u64> = Vec::new();
    for follower in raft.followers().filter(|follower| !follower.suspect) {
        trips.extend(follower.round_trip);
        losses.push(follower.loss_ppm);
    }
    let loss_ppm = median(losses).unwrap_or(0);
    let loss_at_most_ppm = raft.loss_at_most_ppm().unwrap_or(0);
    Link { loss_ppm, loss_at_most_ppm, round_trip: median(trips) }
}

/// What a batch costs if nothing is lost, in microseconds of waiting: its messages, each at its
/// price.
fn batch_price_us(tuning: &Tuning, count: usize) -> u64 {
    let (f, others) = (count as u64 / 2, count as u64 - 1);
    let messages = match tuning.fan_out {
        FanOut::Chain => f + 1,
        FanOut::Thrifty => 2 * f,
        FanOut::Star | FanOut::Broadcast => 2 * others,
    };
    messages * tuning.message_price_us
}

/// One decision for each setting that differs.
fn decisions(old: &Tuning, new: &Tuning, link: Link, now: Micros, spent: u64) -> Vec<Decision> {
    let decision = |change: SettingChange| {
        // A controller changes no other settings.
        let setting: Setting = change.name.parse().ok()?;
        let [before, after] = [&change.before, &change.after].map(|value| setting.to_number(value));
        let reason = setting.reason();
        let measured = match reason {
            Reason::Loss => link.loss_ppm,
            Reason::RoundTrip => link.round_trip.map_or(0, |trip| trip.0),
            Reason::Arrivals => new.message_price_us,
            Reason::Spending => spent,
            Reason::Always => now.0,
        };
        Some(Decision { setting, before, after, reason, measured })
    };
    let mut decisions: Vec<Decision> =
        changed_settings(old, new).into_iter().filter_map(decision).collect();
    decisions.sort_by_key(|decision| decision.setting as u8);
    decisions
}

#[cfg(test)]
pub mod tests;
