//! Decides how long a leader delays writes to batch them (rules R59 and R85).
//!
//! After each measurement window, the leader asks two questions. Are there concurrent writers that
//! can share batches? If not, no write waits. And which gap between batches would have kept the
//! budget? The leader uses the longest gap that any window has needed within [`GAP_RETENTION`]. So
//! the gap rises at once, and falls only when an old window expires, which prevents oscillation.
//! The old gap does not delay a lighter load, because that load leaves tokens in the token bucket.

use std::collections::VecDeque;

use laconic_raft::{Member, Micros};

use super::budget::{
    Budget, BudgetDecision, BudgetEvent, BudgetSetting, LimitCompliance, Resource, Shortfall,
};
use super::forecast::{Forecast, Load};
use super::pacing::{BatchRate, Pacer};
use super::sharing::{ConcurrencyDetector, WriterConcurrency};
use super::spending::SpendingMeter;
use super::timers::TimerPlan;

const WINDOW: Micros = Micros::from_seconds(4);
/// A measurement window ends after only this time if a new load has used up the window's whole
/// budget.
const SHORTEST_WINDOW: Micros = Micros::from_seconds(1);
/// How long the controller remembers the gap between batches that a window needed. This is long
/// enough for a job that runs every minute.
const GAP_RETENTION: Micros = Micros::from_seconds(75);
/// The reports and the heartbeats follow the windows that have ended within this time.
const REPORT_WINDOW: Micros = Micros::from_seconds(15);
/// The controller ignores deviations of the usage or of the batch gap that are within this fraction
/// of their target.
const TOLERANCE: f64 = 0.04;
/// A limit is reported as unreachable if two recent measurement windows this far apart show that.
const MIN_SHORTFALL_TIME: Micros = Micros::from_seconds(6);
/// An unreachable limit is reported again when the smallest reachable value has changed by this
/// factor.
const SHORTFALL_REPORT_FACTOR: f64 = 1.25;
/// Heartbeats are at most this many times as frequent as the failover goal needs.
const MAX_HEARTBEAT_SPEEDUP: u64 = 4;
/// Heartbeats may always use this share of the message budget, because appends replace them under
/// load.
const HEARTBEAT_SHARE: f64 = 0.1;
/// Extra heartbeats, or appends to spare followers, may use at most this fraction of the budget
/// that is available to them.
const MAX_HEADROOM_SHARE: f64 = 0.8;

/// The bounds that the operator's latency and failover goals put on the budget controller.
#[derive(Clone, Copy, Debug)]
pub struct GoalBounds {
    /// How long a write may wait.
    pub longest_wait: Micros,
    /// The timers for the failover goal; `None` if a timer is pinned, or nothing is measured yet.
    pub timer_plan: Option<TimerPlan>,
    /// The shortest election timeout that is safe.
    pub shortest_timeout: Micros,
    /// How many members get heartbeats.
    pub followers: usize,
}

/// The gap between batches that one measurement window would have needed to stay within one limit.
#[derive(Clone, Copy, Debug)]
struct RequiredGap {
    compliance: LimitCompliance,
    gap: Micros,
}

impl RequiredGap {
    fn of(load: &Load, forecast: &Forecast, resource: Resource, allowed: f64) -> RequiredGap {
        let spent = load.cost(resource).total;
        let least = forecast.min_spending(resource).min(spent);
        // Aim slightly above the minimum, because saving the last few percent would cost the
        // longest waits.
        let aim = allowed.max(least * (1.0 + TOLERANCE / 2.0));
        let shortfall =
            Shortfall { smallest: least, obstacle: forecast.obstacle_to_saving(resource) };
        let shortfall = (least > allowed * (1.0 + TOLERANCE)).then_some(shortfall);
        RequiredGap {
            compliance: LimitCompliance { resource, allowed, spent, shortfall },
            gap: forecast.shortest_gap(resource, aim),
        }
    }
}

#[derive(Debug)]
struct PastWindow {
    ended_at: Micros,
    /// The gap that this window needed for each limit, in the order of the budget's limits.
    required_gaps: Vec<RequiredGap>,
    /// The messages per second other than heartbeats.
    non_heartbeat_message_rate: f64,
}

/// The leader's controller that paces batches and heartbeats so that the cluster stays within its
/// budget.
#[derive(Debug)]
pub struct BudgetController {
    budget: Budget,
    pub(crate) spending: SpendingMeter,
    pub(crate) pacer: Pacer,
    concurrency_detector: ConcurrencyDetector,
    /// The gap between batches that each recent window needed, and when that window ended.
    required_gaps: VecDeque<(Micros, Micros)>,
    /// How many times as frequent the heartbeats are as the failover goal needs.
    heartbeat_speedup: u64,
    recent_windows: VecDeque<PastWindow>,
    /// For each limit, the latest usage, and the shortfall that was last reported.
    compliance: Vec<(LimitCompliance, Option<Shortfall>)>,
    /// The decisions whose saving the present window measures.
    unmeasured_decisions: Vec<BudgetDecision>,
}

impl BudgetController {
    /// Creates the controller with `rate`, which carries over the previous leader's gap between
    /// batches.
    pub(crate) fn new(now: Micros, budget: Budget, rate: BatchRate) -> BudgetController {
        let unspent = |(resource, allowed)| {
            (LimitCompliance { resource, allowed, spent: 0.0, shortfall: None }, None)
        };
        BudgetController {
            budget,
            spending: SpendingMeter::new(now),
            pacer: Pacer::new(rate, !budget.is_empty()),
            concurrency_detector: ConcurrencyDetector::default(),
            required_gaps: VecDeque::from([(now, rate.gap)]),
            heartbeat_speedup: 1,
            recent_windows: VecDeque::new(),
            compliance: budget.limits().map(unspent).collect(),
            unmeasured_decisions: Vec::new(),
        }
    }

    /// How the cluster complies with each limit.
    pub fn compliance(&self) -> impl Iterator<Item = LimitCompliance> {
        self.compliance.iter().map(|(balance, _)| *balance)
    }

    /// How long a write can wait for its batch.
    pub fn max_batch_wait(&self) -> Micros {
        self.pacer.rate.max_wait()
    }

    /// Whether each limit leaves room for `factor` times the present spending, without any wait.
    pub(crate) fn has_headroom_for(&self, factor: f64) -> bool {
        let fits = |balance: LimitCompliance| {
            balance.spent * factor <= balance.allowed * MAX_HEADROOM_SHARE
        };
        self.max_batch_wait() == Micros(0) && self.compliance().all(fits)
    }

    pub(crate) const fn heartbeat_speedup(&self) -> u64 {
        self.heartbeat_speedup
    }

    /// Whether the measurement window of the leader `me` is over, so that it should call
    /// [`BudgetController::decide`].
    pub(crate) fn is_window_over(&self, now: Micros, me: Member) -> bool {
        let length = self.spending.length(now);
        let is_used_up = |(resource, allowed): (Resource, f64)| {
            let of_window = allowed / resource.seconds() * WINDOW.as_seconds();
            self.spending.leader_usage(resource, me) as f64 > of_window
        };
        let may_end_early = length >= SHORTEST_WINDOW && self.max_batch_wait() == Micros(0);
        length >= WINDOW || (may_end_early && self.budget.limits().any(is_used_up))
    }

    /// Ends a window, and sets the batch rate and the heartbeats for the next.
    pub(crate) fn decide(&mut self, now: Micros, bounds: GoalBounds) -> Vec<BudgetEvent> {
        let load = self.spending.take_load(now);
        let mut news = Vec::new();
        for decision in self.unmeasured_decisions.drain(..) {
            let LimitCompliance { resource, spent, .. } = decision.reason;
            let measured_saving = Some(spent - load.cost(resource).total);
            let writes_per_second = (decision.writes_per_second.0, Some(load.writes_per_second()));
            let measured = BudgetDecision { measured_saving, writes_per_second, ..decision };
            news.push(BudgetEvent::Decision(measured));
        }

        self.pacer.rate.longest_wait = bounds.longest_wait;
        let writers = self.classify_writers(now, &load);
        let waited = self.pacer.take_total_wait();
        let forecast =
            Forecast::new(&load, self.pacer.rate, waited, writers == WriterConcurrency::Several);
        let need = |(resource, allowed)| RequiredGap::of(&load, &forecast, resource, allowed);
        let needs = Vec::from_iter(self.budget.limits().map(need));
        let non_heartbeat_message_rate =
            load.cost(Resource::Messages).total - load.heartbeat_messages;
        self.recent_windows.retain(|window| now < window.ended_at + REPORT_WINDOW);
        self.recent_windows.push_back(PastWindow {
            ended_at: now,
            required_gaps: needs.clone(),
            non_heartbeat_message_rate,
        });

        let decisions =
            [self.choose_gap(now, &load, &needs, &forecast), self.choose_heartbeats(&load, bounds)];
        self.unmeasured_decisions.extend(decisions.into_iter().flatten());
        news.extend(self.unmeasured_decisions.iter().copied().map(BudgetEvent::Decision));
        let outlooks = (0..needs.len()).filter_map(|place| self.update_compliance(place));
        news.extend(outlooks.map(BudgetEvent::Compliance));
        news
    }

    /// Determines whether the window had concurrent writers, and from that how long writes may wait
    /// without being joined by others.
    fn classify_writers(&mut self, now: Micros, load: &Load) -> WriterConcurrency {
        let is_exceeded = |(resource, allowed)| load.cost(resource).total > allowed;
        let should_save = self.budget.is_empty() || self.budget.limits().any(is_exceeded);
        let writers = self.concurrency_detector.classify(now, load, should_save);
        match writers {
            WriterConcurrency::Several => {
                self.pacer.set_wait_credit_for(Micros((1e6 / load.writes_per_second()) as u64));
            }
            WriterConcurrency::Serial => self.pacer.set_wait_credit_for(Micros(0)),
            WriterConcurrency::Unknown => self.pacer.await_overlap(),
        }
        writers
    }

    fn choose_gap(
        &mut self,
        now: Micros,
        load: &Load,
        needs: &[RequiredGap],
        forecast: &Forecast,
    ) -> Option<BudgetDecision> {
        let urgency = |need: &RequiredGap| {
            (need.gap, (100.0 * need.compliance.spent / need.compliance.allowed) as u64)
        };
        let RequiredGap { compliance: reason, gap: needed } =
            needs.iter().copied().max_by_key(urgency)?;
        self.required_gaps.retain(|(at, _)| now < *at + GAP_RETENTION);
        self.required_gaps.push_back((now, needed));
        let gap = self.required_gaps.iter().map(|(_, gap)| *gap).max()?;
        let present = self.pacer.rate.gap;
        if gap.0.abs_diff(present.0) as f64 <= TOLERANCE * present.0 as f64 {
            return None;
        }
        self.pacer.rate.gap = gap;
        Some(BudgetDecision {
            choice: BudgetSetting::Batches { gap_us: gap.0, wait_us: self.max_batch_wait().0 },
            reason,
            predicted_saving: reason.spent - forecast.predicted_usage(reason.resource, gap),
            measured_saving: None,
            writes_per_second: (load.writes_per_second(), None),
        })
    }

    fn choose_heartbeats(&mut self, load: &Load, bounds: GoalBounds) -> Option<BudgetDecision> {
        let allowed = self.budget.messages_per_second? as f64;
        let plan = bounds.timer_plan?;
        let others = self
            .recent_windows
            .iter()
            .map(|window| window.non_heartbeat_message_rate)
            .fold(0.0, f64::max);
        let room = (allowed - others).max(allowed * HEARTBEAT_SHARE);
        let timers = |speedup| plan.sped_up(speedup, bounds.shortest_timeout);
        let messages =
            |speedup| 2.0 * bounds.followers as f64 / timers(speedup).heartbeat.as_seconds();
        let most_within =
            |room| (1..=MAX_HEARTBEAT_SPEEDUP).rfind(|it| messages(*it) <= room).unwrap_or(1);
        let before = self.heartbeat_speedup;
        self.heartbeat_speedup =
            before.clamp(most_within(room * MAX_HEADROOM_SHARE), most_within(room));
        let chosen = timers(self.heartbeat_speedup);
        if chosen == timers(before) {
            return None;
        }
        let resource = Resource::Messages;
        let factor = messages(self.heartbeat_speedup) / messages(before);
        Some(BudgetDecision {
            choice: BudgetSetting::Timers {
                heartbeat_us: chosen.heartbeat.0,
                failover_us: chosen.failover.0,
            },
            reason: LimitCompliance {
                resource,
                allowed,
                spent: load.cost(resource).total,
                shortfall: None,
            },
            predicted_saving: load.heartbeat_messages * (1.0 - factor),
            measured_saving: None,
            writes_per_second: (load.writes_per_second(), None),
        })
    }

    /// Updates the usage of the limit at `place`. Returns the usage if the limit has become
    /// reachable or unreachable, or its shortfall has changed notably.
    fn update_compliance(&mut self, place: usize) -> Option<LimitCompliance> {
        let of_window =
            |it: &PastWindow| Some((it.ended_at, it.required_gaps[place].compliance.shortfall?));
        let (times, shortfalls): (Vec<_>, Vec<_>) =
            self.recent_windows.iter().filter_map(of_window).unzip();
        let is_lasting = times.last().is_some_and(|last| *last >= times[0] + MIN_SHORTFALL_TIME);
        let (balance, reported) = &mut self.compliance[place];
        let latest = self.recent_windows.back()?.required_gaps[place].compliance;
        balance.spent = latest.spent;
        if is_lasting || balance.shortfall.is_some() {
            let by_size =
                |one: &Shortfall, other: &Shortfall| one.smallest.total_cmp(&other.smallest);
            // Skip the first of several windows, because it passed before the leader could save
            // anything.
            let first = usize::from(shortfalls.len() > 2);
            balance.shortfall = shortfalls.into_iter().skip(first).max_by(by_size);
        }
        let size = |shortfall: Option<Shortfall>| shortfall.map_or(0.0, |it| it.smallest);
        let known = size(*reported);
        let similar = known / SHORTFALL_REPORT_FACTOR..=known * SHORTFALL_REPORT_FACTOR;
        let is_fading = balance.shortfall.is_some() && latest.shortfall.is_none();
        if is_fading || similar.contains(&size(balance.shortfall)) {
            return None;
        }
        *reported = balance.shortfall;
        Some(*balance)
    }
}
