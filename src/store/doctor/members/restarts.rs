//! Finds how a member's processes have ended and started. A member that crashes often loses its own
//! record of that, so what it has reported to the other members counts too.

use laconic_history::counts::part;
use laconic_history::{ErrorCause, Event, ExitKind, MemoryKills, Period, ResourceKind};
use laconic_raft::Micros;
use laconic_util::words::{counted, percent, size};

use crate::model::baseline::is_loop;
use crate::model::context::{Context, SECOND};
use crate::model::kind::Kind;
use crate::model::phrases::time;
use crate::model::suspect::{Severity, Suspect};
use crate::model::thresholds::MANY_RESTARTS;

/// A running member notices that another has ended within this time.
const MAX_DETECTION_TIME: Micros = Micros::from_seconds(5);
/// The upgrade or the reboot of a machine takes less time than this.
const LONG_ABSENCE: Micros = Micros::from_seconds(3_600);
/// A member that ends while it uses this share of its memory limit was probably killed for a lack
/// of memory.
const OOM_SUSPICION_SHARE: f64 = 0.7;

/// What is known of the time at which a process has ended.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ExitTime {
    /// The member or one of its peers has recorded the time of the exit.
    Recorded,
    /// The exit was some time after the process's last sign of life.
    Bounded,
    /// The process has left no sign of life.
    Unknown,
}

/// One start of a member that had run before.
pub struct Restart {
    /// The time from the end of the previous process until the member served again.
    pub period: Period,
    started_at: Micros,
    exit_time: ExitTime,
    exit_kind: ExitKind,
    memory_kills: Option<MemoryKills>,
    /// The last memory use in the member's history, and the limit.
    memory: Option<(u64, u64)>,
}

/// The starts, stops and readiness of the member with this `rank`, in order.
fn lifecycle_events<'a>(context: &Context<'a>, rank: u8) -> Vec<(Micros, &'a Event)> {
    let mut found = lifecycle_events_with_failed_starts(context, rank);
    found.retain(|(_, event)| !matches!(event, Event::FailedToStart { .. }));
    found
}

/// The starts, failed starts, stops and readiness of the member with this `rank`, in order.
fn lifecycle_events_with_failed_starts<'a>(
    context: &Context<'a>,
    rank: u8,
) -> Vec<(Micros, &'a Event)> {
    let mut found = Vec::new();
    for member in context.members() {
        for (at, event) in member.slices.iter().flat_map(|slice| &slice.events) {
            match event {
                Event::Heard { from, event } if *from == rank => found.push((*at, &**event)),
                Event::Started { .. } | Event::Stopped { .. } | Event::Ready
                    if member.state.rank == rank =>
                {
                    found.push((*at, event));
                }
                _ => {}
            }
        }
    }
    found.sort_by_key(|(at, _)| *at);
    let mut last_start = None;
    found.retain(|(_, event)| match event {
        Event::Started { number, .. } => last_start.replace(*number) != Some(*number),
        _ => true,
    });
    found
}

/// When and how the last process of the member `rank` has ended, if it has reported that.
pub fn reported_exit(context: &Context, rank: u8) -> Option<(Micros, ExitKind)> {
    match lifecycle_events(context, rank).last()? {
        (at, Event::Stopped { failure }) => Some((*at, ExitKind::of_stop(failure))),
        _ => None,
    }
}

/// Why the last start of `rank` in `period` has failed, if it has.
pub fn failed_start<'a>(context: &Context<'a>, rank: u8, period: Period) -> Option<&'a str> {
    let events = lifecycle_events_with_failed_starts(context, rank);
    match events.into_iter().rfind(|(at, _)| *at < period.until)? {
        (at, Event::FailedToStart { failure }) if at >= period.from => Some(failure),
        _ => None,
    }
}

/// When the process of `rank` has ended without reporting its exit. It ran at least until `until`,
/// and the others noticed its absence at `missed` at the latest.
fn abrupt_end(
    context: &Context,
    rank: u8,
    until: Option<Micros>,
    missed: Micros,
) -> (Micros, ExitTime) {
    let connected = context.members().filter_map(|witness| {
        let mut slices = witness.during(Period::new(Micros(0), missed)).iter();
        let last = slices.rfind(|slice| {
            let is_open = slice.links.get(&rank).is_some_and(|link| link.down_us + link.opens == 0);
            is_open && slice.period.until <= missed
        });
        last.map(|slice| slice.period.until)
    });
    match connected.chain(until).max() {
        Some(alive) if missed.since(alive) <= SECOND + SECOND => (alive, ExitTime::Recorded),
        Some(alive) => (alive, ExitTime::Bounded),
        None => (missed.since(MAX_DETECTION_TIME), ExitTime::Unknown),
    }
}

/// The restarts of the member `rank`. `silent_since` returns when the others first noticed its
/// absence, if they did during a given period.
pub fn restarts(
    context: &Context,
    rank: u8,
    mut silent_since: impl FnMut(Period) -> Option<Micros>,
) -> Vec<Restart> {
    let events = lifecycle_events(context, rank);
    let mut found = Vec::new();
    for (place, (at, event)) in events.iter().enumerate() {
        let Event::Started { after, memory_kills, .. } = event else { continue };
        let before = events[..place].last();
        let running_until = context.evidence.member(rank).map_or(*at, |member| member.now);
        let until = events.get(place + 1).map_or(running_until, |(at, _)| *at).max(*at + Micros(1));
        let noticed_at = silent_since(Period::new(*at, *at).widened(SECOND + SECOND, SECOND));
        if *after == ExitKind::Never {
            continue;
        }
        let earlier = context.during(rank, Period::new(Micros(0), *at));
        let last = earlier.iter().rfind(|slice| slice.period.until <= *at);
        let known_until = last.map(|slice| slice.period.until).max(before.map(|(at, _)| *at));
        let ((ended_at, exit_time), exit_kind) = match before {
            Some((at, Event::Stopped { failure })) => {
                ((*at, ExitTime::Recorded), ExitKind::of_stop(failure))
            }
            _ => (
                abrupt_end(context, rank, known_until, noticed_at.unwrap_or(*at).min(*at)),
                after.clone(),
            ),
        };
        let memory = last.and_then(|slice| slice.levels.get(&ResourceKind::Memory));
        found.push(Restart {
            period: Period::new(ended_at.min(*at), until),
            started_at: *at,
            exit_time,
            exit_kind,
            memory_kills: *memory_kills,
            memory: memory.map(|level| (level.peak, level.limit)),
        });
    }
    found.retain(|restart| restart.period.overlaps(context.period));
    found
}

/// The cause and the advice in `failure`, if it says that members have lost their terms and wait
/// for each other. Only they know whose log is the most complete, so the doctor repeats their
/// advice.
pub fn stalemate(failure: &str) -> Option<(&str, String)> {
    let (cause, advice) = failure.split_once(". ")?;
    (ErrorCause::of(failure) == Some(ErrorCause::TermRecoveryDeadlock))
        .then(|| (cause, format!("{advice}.")))
}

fn advice_for_failure(failure: &str) -> &'static str {
    match ErrorCause::of(failure) {
        Some(ErrorCause::NoInode) => {
            "Delete small files outside its data directory, which `du --inodes` finds"
        }
        Some(ErrorCause::NoSpace) => "Free space on its disk, outside its data directory",
        Some(ErrorCause::OldVersion) => "Upgrade it to the version of Laconic that the others run",
        _ => "Remove the cause that this error names",
    }
}

/// What to do about a member that has ended with `failure`.
pub fn advice_after(failure: &str) -> String {
    format!("{}, and start it again.", advice_for_failure(failure))
}

fn add_memory(suspect: &mut Suspect, last: &Restart) {
    let full = last.memory.filter(|(used, limit)| part(*used, *limit) >= OOM_SUSPICION_SHARE);
    if let Some(MemoryKills { count, limit, is_of_machine: true }) = last.memory_kills {
        suspect.add_sentence(&format!(
            "It probably ran out of its {} of memory: the kernel has killed {} on its machine for \
             that reason since its last sign of life.",
            size(limit),
            counted(count, "process", "processes"),
        ));
    } else if let Some(MemoryKills { count, limit, .. }) = last.memory_kills {
        suspect.add_sentence(&format!(
            "It runs out of memory: the kernel has killed {} in its cgroup, whose limit is now {}.",
            counted(count, "process", "processes"),
            size(limit),
        ));
    } else if let Some((used, limit)) = full {
        let share = percent(part(used, limit));
        suspect.add_sentence(&format!("It had used {share} of its {} of memory.", size(limit)));
    } else {
        return;
    }
    suspect.advice = "Raise its memory limit.".into();
    match last.memory {
        _ if full.is_some() => {
            suspect.add_sentence("Its keys, history and watchers take the memory.")
        }
        Some((used, _)) => {
            suspect.add_sentence(&format!(
                "Its history ends at only {}, so something took the rest in a short time, and has \
                 left no trace. Large lists without pages can do that.",
                size(used)
            ));
            suspect.advice = "Look for clients that list without pages, or raise its limit.".into();
        }
        None => {}
    }
}

/// Whether some member has missed `rank` for a long time during `restart`. A gap in the member's
/// own history can also be a gap in the scrapes.
fn was_missed_for_long(context: &Context, rank: u8, restart: &Restart) -> bool {
    context.members().any(|witness| {
        let slices = witness.during(Period::new(restart.period.from, restart.started_at));
        let links = slices.iter().filter_map(|slice| slice.links.get(&rank));
        links.map(|link| link.down_us).sum::<u64>() >= LONG_ABSENCE.0
    })
}

fn restart_suspect(context: &Context, rank: u8, restarts: &[&Restart]) -> Option<Suspect> {
    let last = restarts.last()?;
    let name = context.name(rank);
    let away = restarts.iter().map(|it| it.started_at.since(it.period.from).0).max();
    let away = time(away.unwrap_or(0));
    let end = restarts.iter().map(|restart| restart.exit_time).max()?;
    let away = match end {
        ExitTime::Recorded if restarts.len() == 1 => away,
        ExitTime::Recorded => format!("up to {away}"),
        ExitTime::Bounded => format!("at most {away}, counted from its last sign of life"),
        ExitTime::Unknown => "an unknown time".to_owned(),
    };
    let how_often = match restarts.len() {
        1 => format!(", and was away for {away}"),
        times => format!(" {times} times, and was away for {away}"),
    };
    let periods = restarts.iter().map(|restart| restart.period);
    let mut suspect = Suspect::of_process(Kind::Crash, context, rank, periods);
    suspect.has_unknown_start = end != ExitTime::Recorded;
    let has_looped = is_loop(restarts.iter().map(|restart| restart.started_at), MANY_RESTARTS);
    let is_scraped = context.etcd().is_some_and(|etcd| !etcd.scraped.is_empty());
    let was_missed = |restart: &&Restart| was_missed_for_long(context, rank, restart);
    match &last.exit_kind {
        ExitKind::Stop => {
            suspect.kind = Kind::Restart;
            suspect.description = format!("{name} was stopped and restarted{how_often}.");
            if !has_looped {
                suspect.severity = Some(Severity::Note);
            } else {
                suspect.advice = "Find what stops it, such as a failing liveness probe.".into();
            }
        }
        ExitKind::Unknown if is_scraped && !has_looped && restarts.iter().any(was_missed) => {
            suspect.kind = Kind::Restart;
            suspect.description = format!(
                "{name} restarted{how_often}. The cluster could survive one failure less meanwhile."
            );
            suspect.advice = "Look into its log for why it ended, and alert on absences.".into();
            suspect.severity = Some(Severity::Warning);
        }
        // Treat a single start without a recorded exit as a restart. It may be an upgrade from a
        // version that kept no history.
        ExitKind::Never | ExitKind::Unknown
            if restarts.len() == 1 && last.memory_kills.is_none() =>
        {
            suspect.kind = Kind::Restart;
            let unknown = context
                .by_product("It has no history from before.", "How it had ended is unknown.");
            suspect.description = format!("{name} restarted{how_often}. {unknown}");
            suspect.severity = Some(Severity::Note);
        }
        // The metrics of etcd do not say how a process has ended, and every rollout restarts it.
        ExitKind::Unknown if is_scraped && !has_looped => {
            suspect.kind = Kind::Restart;
            suspect.description = format!("{name} restarted{how_often}. Only its log says why.");
            suspect.severity = Some(Severity::Note);
        }
        ExitKind::Failure(failure) => {
            suspect.description = format!("{name} failed{how_often}. It ended with: {failure}.");
            suspect.advice = format!("{}.", advice_for_failure(failure)).into();
        }
        ExitKind::Crash | ExitKind::Never | ExitKind::Unknown => {
            suspect.description = format!("{name} crashed or was killed{how_often}.");
            suspect.advice = "Look into its log, and into `journalctl -k` for a lack of memory or \
                              a reboot."
                .into();
            // Members that end at the same time have mostly lost their power or their host.
            suspect.merges_with_same_kind =
                restarts.len() == 1 && end != ExitTime::Recorded && last.memory_kills.is_none();
            add_memory(&mut suspect, last);
        }
    }
    if let Some(failure) =
        failed_start(context, rank, Period::new(last.period.from, last.started_at))
    {
        suspect.add_sentence(&format!("In between, its start failed with: {failure}."));
    }
    let catching_up = last.period.until.since(last.started_at);
    if catching_up >= MAX_DETECTION_TIME {
        let took = time(catching_up.0);
        suspect.add_sentence(&format!("After its start, it could not serve for {took}."));
    }
    Some(suspect)
}

/// One suspect for the orderly `restarts` of `rank`, and one for the others.
pub fn suspects(context: &Context, rank: u8, restarts: &[Restart]) -> Vec<Suspect> {
    let (orderly, others): (Vec<_>, _) =
        restarts.iter().partition(|it| it.exit_kind == ExitKind::Stop);
    [orderly, others].iter().filter_map(|same| restart_suspect(context, rank, same)).collect()
}
