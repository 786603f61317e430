//! Finds a quota or a disk that is full or soon will be, damaged data, and deleted data
//! directories.

use std::collections::BTreeSet;

use laconic_history::counts::part;
use laconic_history::{ErrorKind, Etcd, Event, Level, MemberHistory, Period, ResourceKind, Slice};
use laconic_raft::Micros;
use laconic_util::words::{counted, percent, size};

use super::quota::add_quota_breakdown;
use crate::etcd;
use crate::model::advice::DISARM_COMMAND;
use crate::model::baseline::is_ongoing;
use crate::model::context::Context;
use crate::model::kind::Kind;
use crate::model::phrases::{about, byte_rate};
use crate::model::suspect::{Occurrence, Resource, Severity, Suspect, span};
use crate::model::thresholds::{FORECAST_HOURS, FULL_DISK, FULL_QUOTA, Percent};
use crate::model::trend::{Growth, USUAL_COMPACTION_INTERVAL, lasting_growth, time_above};
use crate::workload::suggested_limits;

/// A store below this part of its quota has room again.
const RECOVERED_QUOTA_SHARE: Percent = Percent(60);
/// A quota that is full this soon is worth a warning at once.
const URGENT_SECONDS_UNTIL_FULL: f64 = 3_600.0;
/// A member raises the NOSPACE alarm if its disk has less free space than this, and less than an
/// eighth of its size.
const RESERVED_BYTES: u64 = 128 << 20;
/// A disk with this much free is no reason to worry, however large it is.
const AMPLE_FREE_BYTES: u64 = 4 << 30;

/// The part of the period in which the slices of any member satisfy `shows`.
fn period_where(context: &Context, shows: impl Fn(&Slice) -> bool) -> Option<Period> {
    let slices = context.members().flat_map(|member| member.during(context.period));
    let period = slices.filter(|it| shows(it)).map(|it| it.period).reduce(Period::joined)?;

    // An alarm stays active after the end of the log that has shown it last.
    let mut last_slices = context.members().filter_map(|member| member.slices.last());
    let ends_a_log = last_slices.any(|last| shows(last) && last.period.until == period.until);
    let goes_on = ends_a_log && context.has_only_files();
    Some(if goes_on { period.joined(context.end()) } else { period })
}

fn has_error(slice: &Slice, kind: ErrorKind) -> bool {
    slice.errors.iter().any(|failures| failures.kind == kind)
}

/// The member with the least free part of its disk in `period`, if that raises the alarm.
fn full_disk<'a>(context: &Context<'a>, period: Period) -> Option<(&'a MemberHistory, &'a Level)> {
    let levels = context.members().flat_map(|member| {
        let slices = member.during(period).iter();
        slices.filter_map(move |slice| Some((member, slice.levels.get(&ResourceKind::Disk)?)))
    });
    let free = |level: &Level| level.limit.saturating_sub(level.peak);
    let full = levels.filter(|(_, it)| free(it) < RESERVED_BYTES.min(it.limit / 8) * 9 / 8);
    full.min_by_key(|(_, level)| free(level))
}

/// A sentence on how much of the disk at `level` is used, and how much of that by the store of
/// `member`.
fn disk_words(context: &Context, member: &MemberHistory, level: &Level) -> String {
    let quota = context.quota_level(member);
    let store = quota.map_or(0, |level| level.value);
    let others = if 4 * store < level.peak { " Other files fill it." } else { "" };
    format!(
        "{} of {} are free, and the store has {}.{others}",
        size(level.limit.saturating_sub(level.peak)),
        size(level.limit),
        size(store),
    )
}

/// A sort key that puts first the `quota` that will be reached first. Each member of etcd has a
/// file of its own size.
fn fullness(context: &Context, quota: &Level) -> (bool, i128) {
    let used = context.by_product(0, quota.value);
    (quota.limit == 0, i128::from(quota.limit) - i128::from(used))
}

/// The suspect for the alarm NOSPACE, with the reason why it is active.
fn no_space(context: &Context) -> Option<Suspect> {
    let shows = |it: &Slice| it.standing.no_space_us > 0 || has_error(it, ErrorKind::NoSpace);
    let period = period_where(context, shows)?;
    let quotas = context.members().filter_map(|member| {
        let levels = Slice::sum(member.during(period)).levels;
        Some((member, levels.get(&ResourceKind::Quota)?.clone()))
    });
    let quotas = Vec::from_iter(quotas);
    let (member, quota) = quotas.iter().min_by_key(|(_, level)| fullness(context, level))?;
    let mut suspect = Suspect::warning(Kind::QuotaFull, member.state.name(), period);
    suspect.severity = Some(Severity::Hurt);
    suspect.errors = &[ErrorKind::NoSpace];
    let alarm = "so the alarm NOSPACE refuses all puts";
    let lasts = period.overlaps(context.end());
    let was_full = full_disk(context, period);
    if let Some((member, _)) =
        was_full.filter(|_| lasts && full_disk(context, context.end()).is_none())
    {
        suspect.kind = Kind::AlarmNotDisarmed;
        suspect.culprit = member.state.name().into();
        suspect.description = format!(
            "The disk of {} was full, and has room again. But the alarm NOSPACE is still active, \
             and refuses all puts.",
            suspect.culprit
        );
        suspect.advice = format!("Run {DISARM_COMMAND}.").into();
    } else if let Some((member, level)) = was_full {
        suspect.kind = Kind::DiskFull;
        suspect.culprit = member.state.name().into();
        suspect.members = vec![member.state.rank];
        let words = disk_words(context, member, level);
        suspect.description = format!("The disk of {} is full, {alarm}: {words}", suspect.culprit);
        suspect.advice = format!(
            "Free space on that disk, outside the data directory. Then run {DISARM_COMMAND}."
        )
        .into();
    } else if lasts
        && quota.limit > 0
        && !RECOVERED_QUOTA_SHARE.is_reached(quota.value, quota.limit)
    {
        suspect.kind = Kind::AlarmNotDisarmed;
        suspect.description = format!(
            "The alarm NOSPACE is still active and refuses all puts, although the store has only \
             {} of its quota of {}.",
            size(quota.value),
            size(quota.limit),
        );
        suspect.advice = format!("Run {DISARM_COMMAND}.").into();
        if member.compacts_within.is_some()
            && RECOVERED_QUOTA_SHARE.is_reached(quota.peak, quota.limit)
        {
            suspect.advice.push_step(
                "The quota filled up despite the automatic compaction. If old versions filled it, \
                 shorten the retention on all members.",
            );
        }
    } else {
        let state = if lasts { format!("is full, {alarm}") } else { "was full".to_owned() };
        suspect.description = match quota.limit {
            0 => format!("The quota {state}."),
            limit => format!("The quota of {} {state}.", size(limit)),
        };
        add_quota_breakdown(context, member, &mut suspect);
    }
    Some(suspect)
}

/// The last level of `resource_kind`, and its growth and the seconds left if it is full soon.
fn forecast<'a>(
    context: &Context,
    slices: &'a [Slice],
    resource_kind: ResourceKind,
) -> Option<(&'a Level, Option<(Growth, f64)>)> {
    let level = slices.last()?.levels.get(&resource_kind).filter(|level| level.limit > 0)?;
    let growth = lasting_growth(slices, resource_kind, level.limit);
    let seconds_left = |growth: &Growth| match resource_kind {
        ResourceKind::Quota => suggested_limits::seconds_until_full(context, growth, level.limit),
        _ => growth.seconds_until(level.limit),
    };
    let forecast = growth.and_then(|growth| Some((growth, seconds_left(&growth)?)));
    Some((level, forecast.filter(|(_, seconds)| *seconds <= FORECAST_HOURS * 3_600.0)))
}

/// The suspect for a quota that is nearly full or fills up. If one of the `suspects` writes most of
/// the data, the quota is added to that suspect instead.
fn filling_quota(context: &Context, suspects: &mut [Suspect]) -> Option<Suspect> {
    let limit = |it: &&MemberHistory| {
        Some(fullness(context, it.slices.last()?.levels.get(&ResourceKind::Quota)?))
    };
    let member = context.members().filter(|it| limit(it).is_some()).min_by_key(limit)?;
    let (level, forecast) =
        forecast(context, context.history_until_end(member), ResourceKind::Quota)?;
    let share = part(level.value, level.limit);
    let is_nearly_full = FULL_QUOTA.is_reached(level.value, level.limit);
    if !is_nearly_full && forecast.is_none() {
        return None;
    }
    let high = time_above(context.history_until_end(member), ResourceKind::Quota, FULL_QUOTA)
        .unwrap_or(context.end());
    let period = forecast
        .map_or(high.joined(context.end()), |(growth, _)| growth.period.joined(context.end()));
    let mut suspect = Suspect::warning(Kind::QuotaFilling, member.state.name(), period);
    suspect.description =
        format!("The store has {} of its quota of {}.", percent(share), size(level.limit));
    if let Some((growth, seconds)) = forecast {
        let rate = byte_rate(growth.per_second as u64, 1.0);
        suspect.add_sentence(&format!(
            "It grows by {rate}, and at that rate is full in about {}.",
            about(seconds)
        ));
    }
    add_quota_breakdown(context, member, &mut suspect);
    // The forecast may be premature if a compaction is due soon, because it is not known yet how
    // much that will free.
    let is_compacted =
        context.etcd().is_some_and(|it| etcd::quota::is_compacted_regularly(context, it));
    let compacts_within =
        member.compacts_within.or(is_compacted.then_some(USUAL_COMPACTION_INTERVAL));
    let next_compaction = compacts_within.unwrap_or(USUAL_COMPACTION_INTERVAL).as_seconds();
    let is_premature = forecast.is_some_and(|(growth, seconds)| {
        let can_wait =
            if compacts_within.is_some() { next_compaction } else { URGENT_SECONDS_UNTIL_FULL };
        growth.period.seconds() < 2.0 * next_compaction && seconds > can_wait
    });
    let is_due = is_nearly_full || !is_premature;
    // If other members have a larger quota, that setting is at fault before any writer.
    let is_common = level.limit >= context.largest_quota();
    let is_blamed = |it: &&mut Suspect| is_common && is_writer(it, &suspect);
    let times = |writer: &Suspect| Vec::from_iter(writer.occurrences.iter().map(|it| it.period));
    let writers = suspects.iter_mut().filter(is_blamed);
    let (ongoing, stopped): (Vec<_>, Vec<_>) =
        writers.partition(|writer| is_ongoing(context, &times(writer)));
    if let Some((writer, (_, seconds))) = ongoing.into_iter().next().zip(forecast) {
        writer.add_sentence(&format!("It fills the quota in about {}.", about(seconds)));
        if is_due {
            writer.is_normal = false;
            writer.advice = suspect.advice;
        }
        return None;
    }
    // A growth that is mostly the work of a load that has ended says nothing about the future.
    let is_outdated = forecast.is_some_and(|(growth, _)| {
        let middle = growth.period.from + Micros(growth.period.length().0 / 2);
        let later_half = Period::new(middle, growth.period.until);
        stopped.iter().any(|it| it.span().from <= middle && it.was_seen_in(later_half))
    });
    (is_nearly_full || (is_due && !is_outdated)).then_some(suspect)
}

/// Whether `other` is about the writes that `quota` blames.
fn is_writer(other: &Suspect, quota: &Suspect) -> bool {
    let is_load = [Kind::HotKey, Kind::HeavyWriter].contains(&other.kind);
    is_load && other.severity.is_some() && other.culprit.overlap(&quota.culprit)
}

fn filling_disk(context: &Context, member: &MemberHistory) -> Option<Suspect> {
    let slices = context.history_until_end(member);
    let (level, forecast) = forecast(context, slices, ResourceKind::Disk)?;
    let free = level.limit.saturating_sub(level.value);
    let is_nearly_full = FULL_DISK.is_reached(level.value, level.limit) && free < AMPLE_FREE_BYTES;
    let forecast = forecast.filter(|(it, _)| it.seconds_until_disk_is_full(level.limit).is_some());
    let lacks_room = slices.last()?.disk.lacks_room > 0;
    if !is_nearly_full && !lacks_room && forecast.is_none() {
        return None;
    }
    let high = time_above(slices, ResourceKind::Disk, FULL_DISK).unwrap_or(context.end());
    let period = forecast
        .map_or(high.joined(context.end()), |(growth, _)| growth.period.joined(context.end()));
    let mut suspect = Suspect::warning(Kind::DiskFilling, member.state.name(), period);
    suspect.members = vec![member.state.rank];
    let words = disk_words(context, member, level);
    suspect.description = format!("The disk of {} runs out of space: {words}", suspect.culprit);
    if let Some((_, seconds)) = forecast {
        suspect.add_sentence(&format!("It is full in about {}.", about(seconds)));
    }
    if lacks_room {
        suspect.add_sentence(
            "The member cannot catch up, because the leader's snapshot does not fit.",
        );
    }
    suspect.advice = "`du -x` shows what fills that disk. Delete no file of the data directory: \
                      deleting keys and compacting makes that smaller."
        .into();
    Some(suspect)
}

/// The suspect for the alarm CORRUPT, which a migration raises too.
fn corruption_suspect(context: &Context) -> Option<Suspect> {
    let corrupt = period_where(context, |it| it.standing.corrupt_us > 0);
    let closed = period_where(context, |it| it.standing.closed_us > 0);
    let refusing = period_where(context, |it| has_error(it, ErrorKind::Corrupt));
    let period = [corrupt, closed, refusing].into_iter().flatten().reduce(Period::joined)?;
    let mut suspect = Suspect::warning(Kind::CorruptCluster, String::new(), period);
    suspect.severity = Some(Severity::Hurt);
    suspect.errors = &[ErrorKind::Corrupt];
    if closed.is_none() || corrupt.is_some() {
        suspect.description = "The alarm CORRUPT was raised, which refuses requests for keys: the \
                         members' states differ, or someone has raised it by hand."
            .into();
        let odd = context.etcd().and_then(|etcd| etcd.corrupt_member);
        if let Some(rank) = odd {
            suspect.culprit = context.name(rank).into();
            suspect.members = vec![rank];
            suspect.add_sentence(&format!(
                "etcd names {} as the member that differs.",
                context.name(rank)
            ));
        }
        suspect.advice = context.by_product(
            "Compare `etcdctl endpoint hashkv --cluster`, and follow \
             docs/guides/back-up-and-recover.md."
                .into(),
            etcd::members::divergence_advice(context, odd),
        );
        return Some(suspect);
    }
    Some(closed_for_move(context, suspect))
}

/// Rewords the `suspect` of the alarm CORRUPT, if only a migration has raised the alarm.
fn closed_for_move(context: &Context, mut suspect: Suspect) -> Suspect {
    suspect.kind = Kind::ClosedForMove;
    let last_slices =
        context.members().filter_map(|member| context.history_until_end(member).last());
    let newest = last_slices.max_by_key(|slice| slice.period.until);
    if newest.is_some_and(|slice| slice.standing.closed_us > 0) {
        suspect.description =
            "A move has closed the store, so requests for keys are refused.".into();
        suspect.advice = "If `laconic-move` no longer runs, run it again, or undo the move.".into();
    } else {
        suspect.description = "The store was closed for a move, and is open again.".into();
        suspect.severity = Some(Severity::Note);
    }
    suspect
}

fn damage_suspect(context: &Context, member: &MemberHistory) -> Option<Suspect> {
    let mut periods = Vec::new();
    let mut lines = BTreeSet::new();
    let mut lost = 0;
    for slice in member.during(context.period) {
        lost = slice.levels.get(&ResourceKind::LostValues).map_or(0, |level| level.value);
        let found = Vec::from_iter(slice.events.iter().filter_map(|(_, event)| match event {
            Event::Damage { words } => Some(words),
            _ => None,
        }));
        if lost > 0 || !found.is_empty() || has_error(slice, ErrorKind::Damaged) {
            periods.push(slice.period);
            lines.extend(found);
        }
    }
    if periods.is_empty() {
        return None;
    }
    let mut suspect = Suspect::warning(Kind::DamagedFiles, member.state.name(), span(periods));
    suspect.members = vec![member.state.rank];
    suspect.errors = &[ErrorKind::Damaged];
    if member.state.rank == Etcd::SNAPSHOT_RANK {
        suspect.description = format!("The database file is damaged: {}.", lines.first()?);
        suspect.advice =
            "Restore nothing from this file. Take a snapshot of a healthy member.".into();
        return Some(suspect);
    }
    suspect.description = format!("{} has found damage on its disk.", suspect.culprit);
    for line in lines.into_iter().take(2) {
        suspect.add_sentence(&format!("It logged: {line}."));
    }
    suspect.advice =
        "Check that disk with smartctl and `dmesg`. Replace it if this repeats.".into();
    if lost > 0 {
        suspect
            .add_sentence(&format!("{} no good copy.", counted(lost, "value has", "values have")));
        suspect.advice.prepend_step("Put or delete the lost keys, which its log names.");
    }
    Some(suspect)
}

/// Adds the suspects of this module, and drops the suspects for writers that the new ones already
/// name.
pub fn add_suspects(context: &Context, suspects: &mut Vec<Suspect>) {
    let mut full = no_space(context);
    let is_full_now = full.as_ref().is_some_and(|full| full.was_seen_in(context.end()));
    if let Some(full) = full.as_mut().filter(|full| full.kind == Kind::QuotaFull) {
        // A writer that goes on after the quota has room again is a trouble of its own.
        let is_told = |other: &mut Suspect| {
            is_writer(other, full) && (is_full_now || !is_ongoing(context, &[other.span()]))
        };
        let writers = Vec::from_iter(suspects.extract_if(.., is_told));
        if full.suggested_limit.is_none() && is_full_now {
            full.suggested_limit = writers.into_iter().find_map(|writer| writer.suggested_limit);
        }
    }
    if !is_full_now {
        let filling = filling_quota(context, suspects);
        suspects.extend(filling);
    }
    if !is_full_now || full.as_ref().is_some_and(|full| full.kind != Kind::DiskFull) {
        suspects.extend(context.members().filter_map(|member| filling_disk(context, member)));
    }
    suspects.extend(full);
    suspects.extend(corruption_suspect(context));
    let harm = |member| lost_directory(context, member).or_else(|| damage_suspect(context, member));
    suspects.extend(context.members().filter_map(harm));
}

/// The time within `period` in which the member with this `rank` had no directory.
fn time_without_directory(context: &Context, rank: u8, period: Period) -> Option<Period> {
    let slices = context.during(rank, period).iter().filter(|slice| slice.disk.lacks_directory > 0);
    slices.map(|slice| slice.period).reduce(Period::joined)
}

/// Whether the cluster could commit nothing while a member had no directory in `period`.
fn has_stopped_writes(context: &Context, period: Period) -> bool {
    // If no member that answered has a leader now, writes have stopped. That holds even if only one
    // member answered.
    let is_current = context.is_now() && period.overlaps(context.end());
    if is_current && context.members().all(|member| member.state.is_leaderless) {
        return true;
    }

    let voters = context.peers().filter(|(_, peer)| !peer.is_learner);
    let lost = voters.filter_map(|(rank, _)| time_without_directory(context, rank, period));
    lost.count() > context.spare_voters()
}

/// The suspect for `member`, if it has lost its directory.
pub fn lost_directory(context: &Context, member: &MemberHistory) -> Option<Suspect> {
    let rank = member.state.rank;
    let period = time_without_directory(context, rank, context.period)?;

    // Like a disk that never answers, the loss explains failed requests and a missing leader.
    let outage = vec![Occurrence::of_outage(period)];
    let mut suspect = Suspect::new(Kind::LostFolder, member.state.name(), outage);
    suspect.members = vec![rank];
    suspect.resource = Resource::Disk(rank);
    suspect.severity = Some(Severity::Warning);
    suspect.description = format!(
        "The data directory of {} was deleted or moved, so the member takes no writes, and loses \
         its data when it stops.",
        suspect.culprit
    );
    let endpoints = context.endpoints_flag();
    suspect.advice = format!(
        "If the directory was moved, move it back. Otherwise stop no member, and run `laconic \
         backup backups --allow-stale{endpoints}` now. Then replace that member, or restore all \
         as in docs/guides/back-up-and-recover.md."
    )
    .into();

    if has_stopped_writes(context, period) {
        suspect.severity = Some(Severity::Hurt);
        suspect.impact = "No client could write.".into();
    }
    Some(suspect)
}
