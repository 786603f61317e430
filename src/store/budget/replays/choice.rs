//! Chooses the timers, the leader and the batch wait, in that order. Each step starts from the
//! result of the one before, so their savings add up.

use std::sync::Arc;

use laconic_advice::{Measure, Price, Search};
use laconic_history::counts::part;
use laconic_mvcc::control::Goals;
use laconic_mvcc::measure::Purpose;
use laconic_raft::{Cause, Kind, Micros};
use laconic_timers::shown;
use laconic_util::percentile::of_sorted;
use laconic_util::words::{count, percent};

use super::clients::Sample;
use super::figures::{FAILING_SHARE, median_range};
use super::observed::ObservedCluster;
use super::replayer::{Replayer, Setup, Trial};
use crate::findings::{Finding, MIN_SAVING_SHARE, ReplayedCosts};
use crate::price::Settings;

/// The batch waits that are tried, in milliseconds.
const BATCH_WAITS_MS: [u64; 7] = [0, 5, 10, 20, 30, 50, 100];
/// The fewest fsyncs per second that a batching delay must save to be advised.
const MIN_SAVED_SYNCS: f64 = 20.0;
/// A longer batching delay is preferred to a shorter one only if it saves a further such share of
/// the fsyncs.
const MIN_FURTHER_SAVING: f64 = 0.05;
/// The fewest observed requests from which advice is derived. Fewer say too little about their
/// arrival pattern.
const MIN_REQUESTS: usize = 50;
/// If the sample does not show who waits, a busy leader with this many writes per second is assumed
/// to have clients that write as fast as they can.
const SATURATED_WRITE_RATE: f64 = 200.0;
/// The fewest elections that count as a storm. Split votes can cause a few when a cluster starts.
const MIN_STORM_ELECTIONS: u64 = 10;
/// Another leader must shorten the median by this share and by this time.
const MIN_LEADER_GAIN: (f64, Micros) = (0.25, Micros::from_millis(5));
/// The p99 of two equal replays can differ by this factor.
const P99_NOISE: f64 = 1.1;

/// The advised settings.
pub struct Choice {
    pub findings: Vec<Finding>,
    /// The replay with all of them.
    pub advised: Arc<Trial>,
    pub latency_goal: Micros,
    /// The same replay with each batch wait.
    pub waits: Vec<Arc<Trial>>,
}

impl Trial {
    const fn goals(&self) -> Goals {
        self.setup.goals
    }

    fn messages(&self) -> f64 {
        self.figures.messages_per_second
    }

    fn syncs(&self) -> f64 {
        self.figures.syncs_per_second
    }

    /// The factor that takes this trial's rates to as many requests as `other` has. Clients that
    /// wait send fewer requests to a slower cluster, which is no saving.
    fn at_pace_of(&self, other: &Trial) -> f64 {
        let [own, other] = [self, other].map(|it| it.figures.answers_per_second);
        if self.result.waiting_requests > 0 && own > 0.0 { other / own } else { 1.0 }
    }

    /// The throughput of the waiting clients, here and in `after`.
    fn throughputs(&self, after: &Trial) -> Option<(f64, f64)> {
        self.figures.waiting_answers_per_second.zip(after.figures.waiting_answers_per_second)
    }

    fn latency(&self, share: f64) -> Micros {
        of_sorted(&self.result.latencies, share).unwrap_or_default()
    }

    /// By how much the median of `other` is shorter, wherever chance puts the two medians.
    fn min_median_gain(&self, other: &Trial) -> Micros {
        let [own, other] = [self, other].map(|trial| median_range(&trial.result.latencies));
        own.zip(other).map_or(Micros(0), |(own, other)| own.start().since(*other.end()))
    }

    fn write_p99(&self) -> Micros {
        of_sorted(&self.result.write_latencies, 0.99).unwrap_or_default()
    }
}

/// What the observed cluster has spent, and with which settings.
#[derive(Clone, Copy)]
pub struct Baseline {
    pub settings: Settings,
    pub seconds: f64,
    pub messages: u64,
    pub min_messages: u64,
    pub syncs: u64,
    /// The share of the requests whose time has run out.
    pub timeout_share: f64,
}

/// The policy of a served cluster: the cheapest settings that meet its goals.
pub struct Chooser<'a> {
    pub baseline: Baseline,
    pub may_relax_goals: bool,
    pub replayer: &'a Replayer,
}

/// A change, and the cluster after it.
type Step = (Finding, Arc<Trial>);

impl Chooser<'_> {
    pub fn choose(&self) -> Result<Choice, String> {
        let mut advised = self.replayer.present.clone();
        let mut findings = Vec::new();
        for step in [Chooser::timers, Chooser::leader] {
            if let Some((finding, next)) = step(self, &advised)? {
                findings.push(finding);
                advised = next;
            }
        }

        let waits = self.batch_waits(&advised)?;
        let mut latency_goal = self.baseline.settings.latency_goal;
        if let Some(((finding, next), goal)) = self.try_batch_wait(&advised, &waits) {
            findings.push(finding);
            (advised, latency_goal) = (next, goal);
        }
        Ok(Choice { findings, advised, latency_goal, waits })
    }

    /// The step from `before` to `after`, which makes this `change`. The counts of its finding are
    /// for the report's period.
    fn step(&self, finding: Finding, change: String, before: &Trial, after: &Arc<Trial>) -> Step {
        let (next, after) = (after.clone(), &**after);
        let present = &self.replayer.present;
        let both = |of: fn(&Trial) -> f64| {
            [before, after].map(|it| of(it) * it.at_pace_of(present) * self.baseline.seconds)
        };
        let (messages, syncs) = (both(Trial::messages), both(Trial::syncs));
        let mean_us = |trial: &Trial| {
            let times = &trial.result.latencies;
            let mean = times.iter().map(|it| it.0).sum::<u64>().checked_div(times.len() as u64);
            mean.map_or(0, |it| it.saturating_add_signed(self.replayer.accuracy.usual_extra_us))
        };

        // Scale the saving down if the replay has higher costs than the real cluster, so that it
        // never exceeds what was really spent.
        let saved = |[before, after]: [f64; 2], spent: u64| {
            (before - after).max(0.0) * (spent as f64 / before).min(1.0)
        };
        let finding = Finding {
            change,
            saved_messages: saved(messages, self.baseline.messages),
            saved_syncs: saved(syncs, self.baseline.syncs),
            goals: (after.goals() != before.goals()).then_some(after.goals()),
            verified: Some(ReplayedCosts {
                messages: messages.map(|count| count.round() as u64),
                syncs: syncs.map(|count| count.round() as u64),
                latency_us: [before, after].map(mean_us),
            }),
            ..finding
        };
        (finding, next)
    }

    /// The messages for elections, if all voters run and many elections cost more than requests.
    fn election_storm(&self) -> Option<u64> {
        let ObservedCluster { totals, ids, .. } = &self.replayer.observed;
        let first_requests = totals.sent.iter().filter(|row| row.cause == Cause::Campaign.name());
        let sent = |kind: Kind| first_requests.clone().find(|row| row.kind == kind.name());
        // A candidate asks all other voters. Unless it is a transfer, it first sends a pre-vote.
        let campaigns = sent(Kind::Vote)?.messages.checked_div(ids.len() as u64 - 1)?;
        let elections = campaigns.min(sent(Kind::PreVote)?.messages);

        let messages = totals.messages(&[Purpose::Election]);
        let is_costly = messages > totals.messages(&[Purpose::Write, Purpose::Confirm]);
        (elections >= MIN_STORM_ELECTIONS && is_costly && !totals.lacks_voter).then_some(messages)
    }

    /// Lets the leader choose the timers, for the operator's goal or else for the default one.
    pub fn timers(&self, present: &Arc<Trial>) -> Result<Option<Step>, String> {
        let goals = present.goals();
        let stated = self.replayer.observed.configured_failover_goal.unwrap_or(Goals::FAILOVER);
        let with_goal = |goal| self.replayer.trial(present.setup.with_failover_goal(goal));
        let saves = |from: &Arc<Trial>, to: &Arc<Trial>| {
            to.messages() < from.messages() * (1.0 - MIN_SAVING_SHARE)
        };

        let is_pinned = goals.has_pinned_timers();
        let free = if is_pinned { with_goal(stated)? } else { present.clone() };
        let doubled = (stated + stated).min(Goals::MAX_FAILOVER);
        let looser = self.may_relax_goals.then(|| with_goal(doubled)).transpose()?;
        let best = Search::best_of(free, looser, saves);

        // Elections are blamed on a pinned timeout only if it is clearly too short: shorter even
        // than the advised heartbeat interval.
        let is_short = goals.failover.is_none()
            && self.baseline.settings.election_timeout < best.result.heartbeat;
        let storm = self.election_storm().filter(|_| is_short);
        if best.result.failed > present.result.failed || (storm.is_none() && !saves(present, &best))
        {
            return Ok(None);
        }

        let [heartbeat, interval] =
            [self.baseline.settings.heartbeat, best.result.heartbeat].map(shown);
        let mut words = match storm {
            Some(messages) => format!(
                "The cluster keeps holding elections, which took {} messages. --election-timeout \
                 pins the timeout to only {}. Remove that flag and --heartbeat-interval from all \
                 members, so that the leader chooses timers that suit these links and disks.",
                count(messages),
                shown(self.baseline.settings.election_timeout),
            ),
            None if is_pinned => format!(
                "Flags pin the heartbeat interval to {heartbeat}. Without --heartbeat-interval and \
                 --election-timeout it would be {interval}."
            ),
            None => format!("The heartbeat interval is {heartbeat}, and could be {interval}."),
        };
        if let Some(goal) = best.goals().failover.filter(|goal| *goal != stated) {
            let goal_ms = goal.0 / 1_000;
            words += &format!(" That needs --failover-goal={goal_ms}ms, twice the present goal.");
        }
        if let Some(failover) = self.replayer.figures(&best).failover_us {
            words += &format!(" A silent leader would be replaced within {}.", shown(failover));
        }

        let name = if is_pinned { "pinned_timers" } else { "failover_goal" };
        let goal = shown(best.goals().failover.unwrap_or_default());
        let change = format!("let the leader choose the timers, for a failover within {goal}");
        Ok(Some(self.step(Finding::new(name, words), change, present, &best)))
    }

    /// Moves leadership to the member that serves the clients fastest, unless the slowest ones
    /// lose.
    fn leader(&self, present: &Arc<Trial>) -> Result<Option<Step>, String> {
        let (share, least) = MIN_LEADER_GAIN;
        let observed = &self.replayer.observed;
        let links = observed.replay.links.values();
        let has_far_link = links.map(|link| link.round_trips.median()).any(|trip| trip >= least);
        let is_known = observed.has_all_links && !observed.totals.lacks_voter;
        if !has_far_link || !is_known || observed.replay.load.requests().count() < MIN_REQUESTS {
            return Ok(None);
        }

        let old = present.setup.leader;
        let others = (0..observed.replay.machines.len()).filter(|place| *place != old);
        let trials =
            self.replayer.trials(others.map(|leader| Setup { leader, ..present.setup }))?;
        let median = present.latency(0.5);
        let is_worth_it = |trial: &Arc<Trial>| {
            let gain = present.min_median_gain(trial);
            let is_no_worse =
                trial.latency(0.99).0 as f64 <= present.latency(0.99).0 as f64 * P99_NOISE;
            gain >= least && part(gain.0, median.0) >= share && is_no_worse
        };
        let is_faster =
            |best: &Arc<Trial>, next: &Arc<Trial>| next.latency(0.5) < best.latency(0.5);
        let best =
            Search::best_of(present.clone(), trials.into_iter().filter(is_worth_it), is_faster);
        if best.setup == present.setup {
            return Ok(None);
        }

        let new = best.setup.leader;
        let [from, to] = [old, new].map(|place| &observed.replay.machines[place].name);
        let words = format!(
            "The leader {from} is badly placed for these clients, links and disks. With {to} as \
             the leader, the median request would be about {} faster. Send `etcdctl move-leader \
             {:x}` to {from}.",
            shown(median.since(best.latency(0.5))),
            observed.ids[new],
        );
        let change = format!("make {to} the leader");
        Ok(Some(self.step(Finding::new("far_leader", words), change, present, &best)))
    }

    /// The replays with each batch wait, if the requests say enough about that.
    fn batch_waits(&self, present: &Trial) -> Result<Vec<Arc<Trial>>, String> {
        let goals = present.goals();
        let observed = &self.replayer.observed;
        let writes = observed.replay.load.write_sizes().count();
        // Under a budget, the leader chooses the wait itself.
        if writes < MIN_REQUESTS || observed.sample == Sample::Rates || !goals.budget.is_empty() {
            return Ok(Vec::new());
        }

        let mut waits = Vec::from(BATCH_WAITS_MS.map(Micros::from_millis));
        waits.push(goals.batch_wait);
        waits.sort_unstable();
        waits.dedup();
        self.replayer.trials(waits.into_iter().map(|wait| present.setup.with_batch_wait(wait)))
    }

    /// Whether a batch wait may slow down clients that the replay takes for independent ones.
    fn may_hide_waiting_clients(&self) -> bool {
        let ObservedCluster { totals, sample, .. } = &self.replayer.observed;
        let busy_share = totals.write_time_us() as f64 / 1e6 / totals.seconds;
        let write_rate = totals.spent.commits as f64 / totals.seconds;
        *sample != Sample::Full && busy_share > 0.5 && write_rate > SATURATED_WRITE_RATE
    }

    /// The cheapest of `waits` with which the writes meet `goal`.
    fn cheapest_batch_wait<'a>(
        &self,
        present: &Trial,
        waits: &'a [Arc<Trial>],
        goal: Micros,
    ) -> Option<&'a Arc<Trial>> {
        // The part of the observed p99 latency that the replay does not reproduce would remain with
        // any batching delay, so add it to each result.
        let accuracy = &self.replayer.accuracy;
        let unexplained = Micros(accuracy.p99_extra_us.max(accuracy.usual_extra_us).max(0) as u64);
        // A wait must also fit into the latency goal by itself, or the server would raise the goal
        // to allow for it.
        let meets_goal = |trial: &&Arc<Trial>| {
            let least_goal = Goals::min_latency_goal(trial.goals().batch_wait);
            least_goal <= goal && trial.write_p99() + unexplained <= goal
        };

        let keeps_throughput = |trial: &&Arc<Trial>| {
            let price = |(before, after)| Price::of(Measure::AnswersPerSecond, before, after);
            self.may_relax_goals || present.throughputs(trial).and_then(price).is_none()
        };

        let syncs = |trial: &Trial| trial.syncs() * trial.at_pace_of(present);
        let margin = MIN_FURTHER_SAVING * syncs(waits.first()?);
        let mut fitting = waits.iter().filter(meets_goal).filter(keeps_throughput);
        let shortest = fitting.next()?;
        Some(Search::best_of(shortest, fitting, |best, next| syncs(next) + margin < syncs(best)))
    }

    /// The step to another batch wait, and the latency goal that this wait meets.
    fn try_batch_wait(&self, present: &Trial, waits: &[Arc<Trial>]) -> Option<(Step, Micros)> {
        let stated = self.baseline.settings.latency_goal;
        if present.goals().batch_wait > Micros(0) {
            return self.shorter_wait(present, waits);
        }

        if self.may_hide_waiting_clients() {
            return None;
        }

        let within_goal = self.cheapest_batch_wait(present, waits, stated);
        let doubled = self
            .cheapest_batch_wait(present, waits, stated + stated)
            .filter(|_| self.may_relax_goals);
        let wait_of = |trial: Option<&Arc<Trial>>| trial.map(|it| it.goals().batch_wait);
        let is_longer = wait_of(doubled) > wait_of(within_goal);
        let (best, goal) =
            if is_longer { (doubled?, stated + stated) } else { (within_goal?, stated) };
        let saved = present.syncs() - best.syncs() * best.at_pace_of(present);
        if saved < MIN_SAVED_SYNCS.max(MIN_SAVING_SHARE * present.syncs()) {
            return None;
        }

        let wait = best.goals().batch_wait;
        let within = if goal == stated { "the" } else { "twice the" };
        let change = format!("--batch-wait={}ms", wait.0 / 1_000);
        let mut words = format!(
            "Few writes share a sync. With {change} the members would sync {} less, \
             within {within} latency goal of {}. A write would wait up to {}, unless its client is \
             alone.",
            percent(saved / present.syncs()),
            shown(stated),
            shown(wait),
        );
        if let Some((before, after)) = present.throughputs(best) {
            let [before, after] = [before, after].map(|it| Measure::AnswersPerSecond.format(it));
            words += &format!(
                " The clients that wait would go from {before} to {after} answers a second."
            );
        }
        Some((self.step(Finding::new("batching", words), change, present, best), goal))
    }

    /// Shortens the operator's own batch wait, but only if that wait hurts the clients.
    fn shorter_wait(&self, present: &Trial, waits: &[Arc<Trial>]) -> Option<(Step, Micros)> {
        let (wait, stated) = (present.goals().batch_wait, self.baseline.settings.latency_goal);
        // The server raises its latency goal for a long batching delay, but clients keep their own
        // deadlines. So use the default goal if their requests time out.
        let is_failing = self.baseline.timeout_share >= FAILING_SHARE;
        let is_raised = stated == Goals::min_latency_goal(wait);
        let goal = if is_failing && is_raised { stated.min(Goals::LATENCY) } else { stated };
        if present.write_p99() <= goal {
            return None;
        }

        let best = self
            .cheapest_batch_wait(present, waits, goal)
            .filter(|it| it.goals().batch_wait < wait)?;
        let change = format!("--batch-wait={}ms", best.goals().batch_wait.0 / 1_000);
        let words = format!(
            "Writes wait up to {} for each other, so they miss a latency goal of {}. With {change} \
             they would meet it.",
            shown(wait),
            shown(goal),
        );
        Some((self.step(Finding::new("batching", words), change, present, best), goal))
    }
}
