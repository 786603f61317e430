//! Finds what fills the quota, who has written it, and what makes room. It states only what was
//! measured, because no rate of the past says how the writers will go on.

use laconic_history::counts::{Storage, part};
use laconic_history::{Level, MemberHistory, Period, ResourceKind, Slice, UsageRow};
use laconic_util::words::{percent, size};

use crate::etcd;
use crate::model::advice::{Advice, CURRENT_REVISION_EXPRESSION, DISARM_COMMAND};
use crate::model::baseline::{MIN_BASELINE_TIME, first_client_activity};
use crate::model::context::{Context, SECOND};
use crate::model::kind::Kind;
use crate::model::phrases::{about, list, top_writer, under};
use crate::model::suspect::Suspect;
use crate::model::thresholds::{LARGE_SHARE, Percent};
use crate::model::trend::stopped_compaction;
use crate::workload::suggested_limits;
use crate::workload::suggested_limits::Target;

/// A client's write rate counts as increased if it is at least this many times its earlier rate.
const WRITE_RISE_FACTOR: f64 = 2.0;
/// The advice brings the store down to this part of its quota.
const TARGET_QUOTA_SHARE: Percent = Percent(70);

/// The slices of `member` up to the last alarm, which has stopped the growth, or else to the end.
fn while_growing<'a>(
    context: &Context<'a>,
    member: &'a MemberHistory,
    is_full: bool,
) -> &'a [Slice] {
    let has_alarm = |slice: &Slice| slice.standing.no_space_us > 0;
    let slices = context.history_until_end(member);
    let Some(last) = slices.iter().rposition(has_alarm).filter(|_| is_full) else { return slices };

    let before = slices[..last].iter().rposition(|slice| !has_alarm(slice));
    let raised = before.map_or(0, |place| place + 1);
    &slices[..=raised]
}

/// The last quota level in `slices`, and the period in which the last third of the store's bytes
/// was written, as far as the slices reach back.
fn last_third(slices: &[Slice]) -> Option<(&Level, Period)> {
    let levels =
        slices.iter().filter_map(|it| Some((it.period, it.levels.get(&ResourceKind::Quota)?)));
    let levels = Vec::from_iter(levels);
    let (&(end, top), earlier) = levels.split_last()?;

    let lower = earlier.iter().rfind(|(_, level)| level.value <= top.peak / 3 * 2);
    let from = lower.map_or(levels[0].0.from, |(period, _)| period.until);
    Some((top, Period::new(from, end.until)))
}

/// The writes of `period`, without the share of each row that was refused.
fn accepted_writes(context: &Context, period: Period) -> Slice {
    let mut sum = context.sum(period.widened(SECOND, SECOND));
    let rows = sum.sources.iter_mut().chain(&mut sum.keys);
    for tally in rows.map(|row| &mut row.tally).chain([&mut sum.total]) {
        let refused = part(tally.failed, tally.requests);
        tally.bytes_written = (tally.bytes_written as f64 * (1.0 - refused)) as u64;
    }
    sum
}

/// The `written` rows whose clients wrote much less before `period`, or `None` if the members'
/// histories are too short for a comparison.
fn new_writes(context: &Context, period: Period, written: &Slice) -> Option<Slice> {
    let began = first_client_activity(context)?;
    let past = Period::new(began, period.from);
    if past.length() < MIN_BASELINE_TIME {
        return None;
    }
    // Compare with the earliest part of the history as well as with all of it, because the heavy
    // writing may have gone on for most of the history.
    let sums =
        [Period::new(began, began + MIN_BASELINE_TIME), past].map(|period| context.sum(period));
    let rate = |sum: &Slice, who: &str| {
        let own = sum.sources.iter().filter(|row| row.who == who);
        own.map(|row| row.tally.bytes_written).sum::<u64>() as f64 / sum.period.seconds()
    };
    let has_risen =
        |who: &str| sums.iter().any(|sum| rate(written, who) >= WRITE_RISE_FACTOR * rate(sum, who));
    let mut new = written.clone();
    new.sources.retain(|row| has_risen(&row.who));
    Some(new)
}

/// Whether a compaction alone makes enough room in this `quota`.
const fn is_history(storage: &Storage, quota: u64) -> bool {
    storage.old > 0
        && storage.live <= TARGET_QUOTA_SHARE.of(quota)
        && storage.old >= storage.live / 4
}

fn add_storage(suspect: &mut Suspect, storage: &Storage) {
    let Storage { live, old, .. } = *storage;
    let never = if storage.was_compacted { "" } else { ": the history was never compacted" };
    suspect.add_sentence(&format!(
        "Current values take {}, and old versions {}{never}.",
        size(live),
        size(old)
    ));
    let is_large = |(_, own_live, own_old): &&(String, u64, u64)| {
        LARGE_SHARE.is_reached(own_live + own_old, live + old)
    };
    if let Some((prefix, own_live, own_old)) = storage.prefixes.first().filter(is_large) {
        let share = percent(part(own_live + own_old, live + old));
        suspect.add_sentence(&format!("{prefix} holds {share} of their sum."));
    }
}

/// The steps that make room. `writer` is the source to blame.
fn free_space_advice(
    context: &Context,
    storage: Option<&Storage>,
    writer: Option<&UsageRow>,
    is_full: bool,
) -> Advice {
    let disarm = if is_full { format!(" Then run {DISARM_COMMAND}.") } else { String::new() };
    let compact = format!("`etcdctl compact {CURRENT_REVISION_EXPRESSION}`");
    let quota = context.largest_quota();
    let Some(storage) = storage else {
        return format!("Delete what is not needed, and run {compact}.{disarm}").into();
    };
    if is_history(storage, quota) {
        return format!("Run {compact}, which frees {}.{disarm}", size(storage.old)).into();
    }

    // The largest prefix may be idle and precious, so only the writer's prefix is named.
    let place = writer.map_or_else(String::new, |source| under(&source.what));
    let amount = match storage.live.checked_sub(TARGET_QUOTA_SHARE.of(quota)) {
        Some(excess @ 1..) => format!("at least {} that are", size(excess)),
        _ => "what is".to_owned(),
    };
    // After a restore or a change of the flag, the store can be several times its quota.
    let factor = (storage.live + storage.old).div_ceil(TARGET_QUOTA_SHARE.of(quota).max(1)).max(2);
    Advice::from([
        format!(
            "A compaction frees only {}. If all data are needed, set `--quota-backend-bytes={}` on \
             all members.{disarm}",
            size(storage.old),
            quota.saturating_mul(factor),
        ),
        format!("Otherwise delete {amount} not needed{place}, and run {compact}.{disarm}"),
    ])
}

/// The step that keeps old versions from filling the quota again.
fn compaction_step(context: &Context, has_stopped: bool) -> String {
    let (with, without): (Vec<_>, _) =
        context.members().partition(|it| it.compacts_within.is_some());
    let fit = "The quota must hold all that clients write in twice the retention.";
    match (&with[..], &without[..]) {
        _ if has_stopped => "Start the job again that compacted the history.".to_owned(),
        ([], _) => format!(
            "Make sure that something compacts often enough: Kubernetes' API server, or the \
             members with --auto-compaction-retention. {fit}"
        ),
        (_, []) => format!("Shorten --auto-compaction-retention on all members. {fit}"),
        ([model, ..], lacking) => format!(
            "Give {} the --auto-compaction-retention of {}, because only the leader compacts.",
            list(lacking.iter().map(|member| member.state.name())),
            model.state.name(),
        ),
    }
}

/// Adds what fills the quota of `member`, who has written it, and the advice that fits.
pub fn add_quota_breakdown<'a>(
    context: &Context<'a>,
    member: &'a MemberHistory,
    suspect: &mut Suspect,
) {
    if let Some(sources) = context.etcd() {
        return etcd::quota::add_quota_breakdown(context, sources, member, suspect);
    }
    let is_full = suspect.kind == Kind::QuotaFull;
    let growing = while_growing(context, member, is_full);
    let Some((level, period)) = last_third(growing) else { return };

    // A full quota stops the compactions of Kubernetes, so compactions that stopped after the alarm
    // are an effect and not the cause.
    let stopped =
        stopped_compaction(growing).and(stopped_compaction(context.history_until_end(member)));
    if let Some((interval, pause)) = stopped {
        suspect.add_sentence(&format!(
            "Compaction has stopped: it ran every {}, and last {} ago.",
            about(interval.as_seconds()),
            about(pause.as_seconds())
        ));
    }
    // Use the current breakdown of the storage only if the problem still lasts. It says nothing
    // about an earlier time.
    let lasts = suspect.was_seen_in(context.end());
    let storage = context.members().find_map(|member| member.state.storage.as_ref());
    let storage = storage.filter(|it| it.live + it.old > 0 && lasts && context.is_now());
    if let Some(storage) = storage {
        add_storage(suspect, storage);
    }

    // A steady writer is not at fault for old versions that nobody has compacted.
    let has_history = storage.is_none_or(|it| is_history(it, context.largest_quota()));
    let mut written = accepted_writes(context, period);
    suggested_limits::drop_limited_writes(
        context,
        &mut written,
        level.limit.saturating_sub(level.value),
    );
    let writer = match new_writes(context, period, &written) {
        Some(new) => top_writer(&new).or_else(|| top_writer(&written).filter(|_| !has_history)),
        None => top_writer(&written).filter(|_| !has_history || stopped.is_none()),
    };
    if let Some((source, words)) = &writer {
        suspect.add_sentence(&format!("In {}, {words}", about(written.period.seconds())));
        suspect.add_sentence(&suggested_limits::why_limit_failed(context, &source.what));
        suspect.culprit = source.who.clone().into();
    } else {
        suspect.add_sentence("No single client has begun to write much more.");
    }
    if is_full && lasts && written.sources.iter().any(|row| row.is_controller) {
        suspect.add_sentence(
            "Kubernetes cannot compact by itself now, because it begins that with a put.",
        );
    }

    if !lasts {
        suspect.advice = "Nothing now. The doctor warns if the quota fills up again.".into();
        return;
    }
    let source = writer.map(|(source, _)| source);
    suspect.advice = free_space_advice(context, storage, source.as_ref(), is_full);
    if has_history || stopped.is_some() {
        suspect.advice.push_step(compaction_step(context, stopped.is_some()));
    }
    if let Some(UsageRow { who, what, .. }) = source {
        suspect.advice.push_step(format!("If those writes are a fault, correct or stop {who}."));
        suspect.suggested_limit = suggested_limits::suggest_limit_command(
            context,
            suspect,
            Target::Prefix(&what),
            &written,
        );
    }
}
