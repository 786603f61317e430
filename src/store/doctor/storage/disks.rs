//! Finds slow syncs, slow reads, and slow applying of entries.

use laconic_history::{MemberHistory, Operation, Period, Processor, Slice, Work};
use laconic_raft::Micros;
use laconic_util::words::counted;

use crate::model::context::{Context, MAX_INCIDENT_GAP, SECOND};
use crate::model::kind::Kind;
use crate::model::phrases::{byte_rate, client_name_or_default, maintenance, time};
use crate::model::suspect::{
    Occurrence, Resource, Suspect, runs_by_size, runs_within, span, warning_if,
};
use crate::model::thresholds::{Delay, LONG_APPLY, LONG_SYNC, SLOW_SYNC};

/// A member that writes this many bytes a second may be keeping its disk busy itself.
const HEAVY_WRITE_BYTES_PER_SECOND: f64 = 5e6;
const ADVICE: &str = "Find what else uses that disk with `iostat -x 1` and `iotop`, and check its \
                      limits on IOPS and throughput. Give the member a disk of its own.";
/// The shortest disk read or apply job that is considered. A shorter one cannot make a request
/// slow.
const SHORTEST_DELAY: Delay = Delay(50);
/// A disk counts as persistently slow only if its fsyncs take at least this long in total.
const MIN_SLOW_TIME: Delay = Delay(700);
/// An fsync counts as a stall if it takes at least this long, and `STALL_FACTOR` times as long as
/// the mean fsync.
const SHORTEST_STALL: Delay = Delay(200);
const STALL_FACTOR: u64 = 5;
/// Reads that are faster than this on average are assumed to come from the page cache.
const CACHED_READ_US: u64 = 500;

/// The suspects for the times at which `delay` was at least `least`, unless the member lacked the
/// CPU. The `usual` delay of a slice counts even if it did.
fn incidents(
    context: &Context,
    member: &MemberHistory,
    least: Delay,
    delay: impl Fn(&Slice) -> u64,
    usual: impl Fn(&Slice) -> u64,
    find: fn(&Context, u8, Vec<Occurrence>) -> Suspect,
) -> Vec<Suspect> {
    let rank = member.state.rank;
    let is_long = |occurrence: &Occurrence| occurrence.delay >= context.us(least);
    let slices =
        context.around(member).iter().filter(|it| !context.is_joining(rank, it.period.until));
    let own = slices.filter_map(|slice| {
        let longest = Some(Occurrence::of_delay(slice.period, delay(slice))).filter(is_long);
        let own = longest.filter(|it| !context.lacked_cpu(rank, it.period, it.delay));
        own.or(Some(Occurrence::of_delay(slice.period, usual(slice))).filter(is_long))
    });
    let find = |run| find(context, rank, run);
    let runs = runs_by_size(own.collect(), |occurrence| *occurrence).into_iter();
    runs.map(|run| Suspect::of_incident(context, run, |it| it.period, find)).collect()
}

/// The mean time of a sync, if there were several and the lack of the CPU explains little of it.
fn usual_sync(slice: &Slice) -> u64 {
    let Processor { paused_us, run_queue_us, throttled_us, .. } = slice.processor;
    let lacked = paused_us.max(throttled_us).max(run_queue_us / 2);
    // The longest sync is left out, because it may have lasted through a pause in the slice before.
    let Work { count, time_us, longest_us } = slice.syncs;
    let others = time_us.saturating_sub(longest_us);
    if count >= 3 && 2 * lacked < others { others / (count - 1) } else { 0 }
}

fn slow_syncs(context: &Context, rank: u8, run: Vec<Occurrence>) -> Suspect {
    let period = span(run.iter().map(|occurrence| occurrence.period));
    // The first occurrence was extended backwards by its delay, into a time slice that was still
    // normal. Leave that part out of the mean.
    let measured = Period::new(period.from + Micros(run[0].delay), period.until);
    let sum = Slice::sum(context.during(rank, measured));
    let longest = run.iter().map(|occurrence| occurrence.delay).max().unwrap_or(0);
    let mean = sum.syncs.mean_us();
    let is_always_slow = mean >= context.us(SLOW_SYNC);
    let is_stall = longest >= context.us(SHORTEST_STALL)
        && (longest >= STALL_FACTOR * mean || sum.syncs.count <= 2);
    let seen = if is_stall {
        let long = run.iter().filter(|occurrence| 3 * occurrence.delay >= longest);
        match runs_within(Micros(0), long, |occurrence| occurrence.period).len() {
            1 => format!("a disk that stalled: a sync took {}", time(longest)),
            stalls => format!(
                "a disk that stalled {}: a sync took up to {}",
                counted(stalls as u64, "time", "times"),
                time(longest)
            ),
        }
    } else {
        format!("a slow disk: a sync takes {}, and up to {}", time(mean), time(longest))
    };
    let leaders = context.leaders(run[0].period);
    let (kind, role) = if leaders.contains(&rank) {
        (Kind::SlowLeaderDisk, ", the leader,")
    } else if leaders.is_empty() && context.etcd().is_some() {
        (Kind::SlowDisk, "")
    } else {
        (Kind::SlowFollowerDisk, ", a follower,")
    };
    let is_lasting = is_always_slow && sum.syncs.time_us >= context.us(MIN_SLOW_TIME);
    let seconds = sum.period.seconds();
    let name = context.name(rank);
    let mut suspect = Suspect {
        members: vec![rank],
        resource: Resource::Disk(rank),
        description: format!("{name}{role} has {seen}."),
        advice: ADVICE.into(),
        severity: warning_if(is_lasting || longest >= context.us(LONG_SYNC)),
        may_be_load: sum.spent.bytes_written as f64 >= HEAVY_WRITE_BYTES_PER_SECOND * seconds
            && !is_stall,
        ..Suspect::new(kind, name, run)
    };
    if is_stall {
        let around =
            Slice::sum(context.during(rank, period.widened(MAX_INCIDENT_GAP, MAX_INCIDENT_GAP)));
        let usual = usual_sync(&around);
        if usual >= context.us(SLOW_SYNC) {
            let usual = time(usual);
            suspect.add_sentence(&format!("The other syncs at that time took {usual} on average."));
        }
    }
    if sum.spent.bytes_written as f64 >= HEAVY_WRITE_BYTES_PER_SECOND * seconds {
        suspect.add_sentence(&format!("It wrote {}.", byte_rate(sum.spent.bytes_written, seconds)));
    }
    suspect.add_sentence(&maintenance(&Slice::sum(
        context.during(rank, period.widened(SECOND, SECOND)),
    )));
    suspect
}

/// How long reads from the disk can have delayed one request.
fn read_delay(slice: &Slice) -> u64 {
    let is_from_cache = slice.disk.read_us < CACHED_READ_US * slice.disk.reads;
    let per_second = (slice.disk.read_us as f64 / slice.period.seconds().max(1.0)) as u64;
    slice.disk.longest_read_us.max(if is_from_cache { 0 } else { per_second })
}

fn slow_reads(context: &Context, rank: u8, run: Vec<Occurrence>) -> Suspect {
    let disk = Slice::sum(context.during(rank, span(run.iter().map(|it| it.period)))).disk;
    let name = context.name(rank);
    let description = format!(
        "{name} reads values slowly from its disk: {} took {} each, and up to {}.",
        counted(disk.reads, "read", "reads"),
        time(disk.read_us / disk.reads.max(1)),
        time(disk.longest_read_us),
    );
    Suspect {
        members: vec![rank],
        resource: Resource::Reads(rank),
        description,
        advice: format!("Leave that machine more memory for its page cache. {ADVICE}").into(),
        ..Suspect::new(Kind::SlowDiskReads, name, run)
    }
}

/// The longest apply job, unless it has mostly waited for the disk. etcd syncs twice in each job.
fn apply_delay(context: &Context, slice: &Slice) -> u64 {
    let longest = slice.applying.longest_us;
    let waited = context.by_product(read_delay(slice), 3 * slice.syncs.longest_us);
    if 2 * waited >= longest { 0 } else { longest }
}

fn slow_applying(context: &Context, rank: u8, run: Vec<Occurrence>) -> Suspect {
    let name = context.name(rank);
    let mut suspect = Suspect {
        members: vec![rank],
        resource: Resource::Applying(rank),
        advice: "Split large transactions and deletions, and compact more often.".into(),
        may_be_load: true,
        ..Suspect::new(Kind::SlowApply, name, run)
    };
    let longest = suspect.longest_delay();
    suspect.severity = warning_if(longest >= context.us(LONG_APPLY));
    suspect.description =
        format!("{} took up to {} to apply entries.", suspect.culprit, time(longest));
    let sum = context.sum(suspect.span().widened(SECOND, SECOND));
    let own = Slice::sum(context.during(rank, suspect.span().widened(SECOND, SECOND)));
    if context.etcd().is_some()
        && own.sources.iter().any(|source| source.operation == Operation::Defragment)
    {
        suspect.add_sentence("It was being defragmented, and serves nothing meanwhile.");
        suspect.advice = "Defragment one member at a time, while no client uses it.".into();
        suspect.is_normal = true;
        return suspect;
    }
    if context.etcd().is_some() {
        suspect.add_sentence("That is the time in which it commits its database file to the disk.");
        suspect.advice.push_step(ADVICE);
    }
    if let Some(source) = sum.sources.iter().find(|source| source.operation == Operation::Compact) {
        let client = client_name_or_default(&source.who);
        suspect.add_sentence(&format!("{client} compacted the history at that time."));
    }
    suspect
}

pub fn suspects(context: &Context) -> Vec<Suspect> {
    let longest_sync = |slice: &Slice| slice.syncs.longest_us;
    let applying = |slice: &Slice| apply_delay(context, slice);
    let mut found = Vec::new();
    for member in context.members() {
        found.extend(incidents(context, member, SLOW_SYNC, longest_sync, usual_sync, slow_syncs));
        found.extend(incidents(context, member, SHORTEST_DELAY, read_delay, |_| 0, slow_reads));
        found.extend(incidents(context, member, SHORTEST_DELAY, applying, |_| 0, slow_applying));
    }
    found
}
