//! Keeps a budget with the shortest waits and the quickest failover (rule R85).
//!
//! After each window, the leader finds the settings that this window needed. It saves more at once,
//! but spends more only if all recent windows had room. So a load that comes in bursts does not
//! make the settings swing.

use std::collections::VecDeque;

use laconic_raft::{Member, Micros};

use super::budget::{Balance, Budget, BudgetDecision, BudgetNews, Choice, Resource, Shortfall};
use super::forecast::{Forecast, Load};
use super::pacing::{Pace, Pacer};
use super::sharing::{Sharing, Writers};
use super::spending::Spending;
use super::timers::Plan;

const WINDOW: Micros = Micros::from_seconds(4);
/// A window ends this early if a new load has used up its whole budget.
const SHORTEST_WINDOW: Micros = Micros::from_seconds(1);
/// The windows that ended within this time are recent.
const MEMORY: Micros = Micros::from_seconds(15);
/// A load that has come back within this time keeps its gap for as long, like a job every minute.
const RECURRENCE: Micros = Micros::from_seconds(75);
/// Spending within this share of its aim changes nothing.
const TOLERANCE: f64 = 0.04;
/// Writes may wait in vain for this many mean gaps between them. Independent writes leave such a
/// pause once in 3,000 times.
const PATIENCE_IN_GAPS: u64 = 8;
/// A limit counts as one that cannot be met if two recent windows this far apart say so.
const LASTING: Micros = Micros::from_seconds(6);
/// A shortfall is reported again when its figure has changed by this factor.
const NOTABLE_FACTOR: f64 = 1.25;
/// Heartbeats are at most this many times as frequent as the failover goal needs.
const MAX_HASTE: u64 = 4;
/// They may always take this share of the messages, because appends replace them under load.
const HEARTBEAT_SHARE: f64 = 0.1;
/// They become more frequent only if they then take at most this share of their room.
const SAFE_SHARE: f64 = 0.8;

/// The limits that the goals set on a decision.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// How long a write may wait.
    pub longest_wait: Micros,
    /// The timers for the failover goal; `None` if a timer is pinned, or nothing is measured yet.
    pub plan: Option<Plan>,
    /// The shortest election timeout that is safe.
    pub shortest_timeout: Micros,
    /// How many members get heartbeats.
    pub followers: usize,
}

/// What one window needed to keep one limit.
#[derive(Clone, Copy, Debug)]
struct Need {
    balance: Balance,
    gap: Micros,
    /// Whether it has spent clearly more than its aim, or clearly less.
    is_above: bool,
    is_below: bool,
}

impl Need {
    fn of(load: &Load, forecast: &Forecast, resource: Resource, allowed: f64) -> Need {
        let spent = load.cost(resource).total;
        let least = forecast.least(resource).min(spent);
        // The last few percent would cost the longest waits.
        let aim = allowed.max(least * (1.0 + TOLERANCE / 2.0));
        let shortfall = Shortfall { smallest: least, obstacle: forecast.obstacle(resource) };
        let shortfall = Some(shortfall).filter(|_| least > allowed * (1.0 + TOLERANCE));
        Need {
            balance: Balance { resource, allowed, spent, shortfall },
            gap: forecast.shortest_gap(resource, aim),
            is_above: spent > aim * (1.0 + TOLERANCE),
            is_below: spent < aim * (1.0 - TOLERANCE.max(forecast.noise())),
        }
    }
}

#[derive(Debug)]
struct PastWindow {
    ended_at: Micros,
    /// In the order of the budget's limits.
    needs: Vec<Need>,
    /// The messages in a second that were no heartbeats.
    other_messages: f64,
}

/// A leader's work on its budget.
#[derive(Debug)]
pub struct Steering {
    budget: Budget,
    pub(crate) spending: Spending,
    pub(crate) pacer: Pacer,
    sharing: Sharing,
    /// When a window last needed most of the gap, and whether that has come back after a pause.
    needed_at: Option<Micros>,
    recurs: bool,
    /// When the gap was last shortened. If that had to be undone, no small step follows soon.
    shortened_at: Option<Micros>,
    holds_until: Micros,
    /// How many times as frequent the heartbeats are as the failover goal needs.
    haste: u64,
    recent: VecDeque<PastWindow>,
    /// For each limit: the latest balance, and the shortfall that was last reported.
    balances: Vec<(Balance, Option<Shortfall>)>,
    /// The decisions whose saving the present window measures.
    unmeasured: Vec<BudgetDecision>,
}

impl Steering {
    pub(crate) fn new(now: Micros, budget: Budget) -> Steering {
        let unspent = |(resource, allowed)| {
            (Balance { resource, allowed, spent: 0.0, shortfall: None }, None)
        };
        Steering {
            budget,
            spending: Spending::new(now),
            pacer: Pacer::default(),
            sharing: Sharing::default(),
            needed_at: None,
            recurs: false,
            shortened_at: None,
            holds_until: Micros(0),
            haste: 1,
            recent: VecDeque::new(),
            balances: budget.limits().map(unspent).collect(),
            unmeasured: Vec::new(),
        }
    }

    /// How the cluster stands with each limit.
    pub fn balances(&self) -> impl Iterator<Item = Balance> {
        self.balances.iter().map(|(balance, _)| *balance)
    }

    /// How long a write can wait for its batch.
    pub fn wait(&self) -> Micros {
        self.pacer.pace().wait()
    }

    pub(crate) const fn haste(&self) -> u64 {
        self.haste
    }

    /// Whether the leader `me` should [`Steering::decide`].
    pub(crate) fn is_due(&self, now: Micros, me: Member) -> bool {
        let length = self.spending.length(now);
        let is_used_up = |(resource, allowed): (Resource, f64)| {
            let of_window = allowed / resource.seconds() * WINDOW.as_seconds();
            self.spending.own_count(resource, me) as f64 > of_window
        };
        let may_end_early = length >= SHORTEST_WINDOW && self.wait() == Micros(0);
        length >= WINDOW || (may_end_early && self.budget.limits().any(is_used_up))
    }

    /// Ends a window, and sets the pace and the haste for the next.
    pub(crate) fn decide(&mut self, now: Micros, bounds: Bounds) -> Vec<BudgetNews> {
        let load = self.spending.take_load(now);
        let mut news = Vec::new();
        for decision in self.unmeasured.drain(..) {
            let Balance { resource, spent, .. } = decision.reason;
            let measured_saving = Some(spent - load.cost(resource).total);
            let writes_per_second = (decision.writes_per_second.0, Some(load.writes_per_second()));
            let measured = BudgetDecision { measured_saving, writes_per_second, ..decision };
            news.push(BudgetNews::Decision(measured));
        }

        self.pacer.set_pace(Pace { longest_wait: bounds.longest_wait, ..self.pacer.pace() });
        let writers = self.judge_writers(now, &load);
        let waited = self.pacer.take_waited();
        let forecast = Forecast::new(&load, self.pacer.pace(), waited, writers == Writers::Several);
        let need = |(resource, allowed)| Need::of(&load, &forecast, resource, allowed);
        let needs = Vec::from_iter(self.budget.limits().map(need));
        let other_messages = load.cost(Resource::Messages).total - load.heartbeat_messages;
        self.recent.retain(|window| now < window.ended_at + MEMORY);
        self.recent.push_back(PastWindow { ended_at: now, needs: needs.clone(), other_messages });

        self.note_recurrence(now, &needs);
        let decisions =
            [self.choose_gap(now, &load, &needs, &forecast), self.choose_haste(&load, bounds)];
        self.unmeasured.extend(decisions.into_iter().flatten());
        news.extend(self.unmeasured.iter().copied().map(BudgetNews::Decision));
        let outlooks = (0..needs.len()).filter_map(|place| self.update_balance(place));
        news.extend(outlooks.map(BudgetNews::Outlook));
        news
    }

    fn note_recurrence(&mut self, now: Micros, needs: &[Need]) {
        let pause = self.needed_at.map_or(Micros::NEVER, |at| now.since(at));
        if pause > RECURRENCE {
            self.recurs = false;
        }
        if needs.iter().any(|need| need.gap + need.gap > self.pacer.pace().gap) {
            self.recurs |= (MEMORY..=RECURRENCE).contains(&pause);
            self.needed_at = Some(now);
        }
    }

    /// Finds out who has written, and sets how long writes may wait in vain.
    fn judge_writers(&mut self, now: Micros, load: &Load) -> Writers {
        let is_over_budget =
            self.budget.limits().any(|(it, allowed)| load.cost(it).total > allowed);
        let writers = self.sharing.judge(now, load, is_over_budget);
        match writers {
            Writers::Several => {
                let mean_gap = Micros((1e6 / load.writes_per_second()) as u64);
                let unit = mean_gap.min(self.pacer.pace().longest_wait);
                self.pacer.set_patience(Micros(PATIENCE_IN_GAPS * unit.0));
            }
            Writers::Serial => self.pacer.set_patience(Micros(0)),
            Writers::Unknown => self.pacer.await_overlap(),
        }
        writers
    }

    fn choose_gap(
        &mut self,
        now: Micros,
        load: &Load,
        needs: &[Need],
        forecast: &Forecast,
    ) -> Option<BudgetDecision> {
        let pace = self.pacer.pace();
        let recent = || self.recent.iter().flat_map(|window| &window.needs);
        let exceeded = needs.iter().filter(|need| need.is_above && need.gap > pace.gap);
        let (gap, reason) = if let Some(need) = exceeded.max_by_key(|need| need.gap) {
            if self.shortened_at.is_some_and(|at| now < at + RECURRENCE) {
                self.holds_until = now + RECURRENCE;
            }
            (need.gap, need.balance)
        } else {
            let has_room = recent().all(|need| need.is_below || need.gap == Micros(0));
            let gap = recent().map(|need| need.gap).max()?;
            // The first and the last window of a burst are partly idle, and need too little.
            let is_calm = |it: &PastWindow| it.needs.iter().all(|need| need.gap == Micros(0));
            let is_between_bursts = self.recurs && self.recent.iter().any(is_calm);
            let is_held = now < self.holds_until && gap + gap > pace.gap;
            if !has_room || is_between_bursts || is_held || gap >= pace.gap {
                return None;
            }
            self.shortened_at = Some(now);
            let used = |need: &&Need| need.balance.spent / need.balance.allowed;
            (gap, needs.iter().max_by(|one, other| used(one).total_cmp(&used(other)))?.balance)
        };
        self.pacer.set_pace(Pace { gap, ..pace });
        Some(BudgetDecision {
            choice: Choice::Batches { gap_us: gap.0, wait_us: self.wait().0 },
            reason,
            predicted_saving: reason.spent - forecast.spending(reason.resource, gap),
            measured_saving: None,
            writes_per_second: (load.writes_per_second(), None),
        })
    }

    fn choose_haste(&mut self, load: &Load, bounds: Bounds) -> Option<BudgetDecision> {
        let allowed = self.budget.messages_per_second? as f64;
        let plan = bounds.plan?;
        let others = self.recent.iter().map(|window| window.other_messages).fold(0.0, f64::max);
        let room = (allowed - others).max(allowed * HEARTBEAT_SHARE);
        let timers = |haste| plan.hastened(haste, bounds.shortest_timeout);
        let messages = |haste| 2.0 * bounds.followers as f64 / timers(haste).heartbeat.as_seconds();
        let most_within = |room| (1..=MAX_HASTE).rfind(|it| messages(*it) <= room).unwrap_or(1);
        let before = self.haste;
        self.haste = before.clamp(most_within(room * SAFE_SHARE), most_within(room));
        let chosen = timers(self.haste);
        if chosen == timers(before) {
            return None;
        }
        let resource = Resource::Messages;
        let factor = messages(self.haste) / messages(before);
        Some(BudgetDecision {
            choice: Choice::Timers {
                heartbeat_us: chosen.heartbeat.0,
                failover_us: chosen.failover.0,
            },
            reason: Balance {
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

    /// Updates the balance of the limit at `place`. Returns it if its outlook has changed.
    fn update_balance(&mut self, place: usize) -> Option<Balance> {
        let of_window = |it: &PastWindow| Some((it.ended_at, it.needs[place].balance.shortfall?));
        let (times, shortfalls): (Vec<_>, Vec<_>) =
            self.recent.iter().filter_map(of_window).unzip();
        let is_lasting = times.last().is_some_and(|last| *last >= times[0] + LASTING);
        let (balance, reported) = &mut self.balances[place];
        let latest = self.recent.back()?.needs[place].balance;
        balance.spent = latest.spent;
        if is_lasting || balance.shortfall.is_some() {
            let by_size =
                |one: &Shortfall, other: &Shortfall| one.smallest.total_cmp(&other.smallest);
            // The first of several windows was before the leader could save anything.
            let first = usize::from(shortfalls.len() > 2);
            balance.shortfall = shortfalls.into_iter().skip(first).max_by(by_size);
        }
        let size = |shortfall: Option<Shortfall>| shortfall.map_or(0.0, |it| it.smallest);
        let known = size(*reported);
        let similar = known / NOTABLE_FACTOR..=known * NOTABLE_FACTOR;
        let is_fading = balance.shortfall.is_some() && latest.shortfall.is_none();
        if is_fading || similar.contains(&size(balance.shortfall)) {
            return None;
        }
        *reported = balance.shortfall;
        Some(*balance)
    }
}
