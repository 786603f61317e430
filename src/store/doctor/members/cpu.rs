//! Finds the members whose process did not get to run, and why.

use laconic_history::{Processor, Slice};
use laconic_raft::Micros;
use laconic_util::words::{count, number, percent, size};

use crate::model::context::Context;
use crate::model::kind::Kind;
use crate::model::phrases::time;
use crate::model::suspect::{Occurrence, Resource, Suspect, runs_by_size, span, warning_if};
use crate::model::thresholds::{Delay, LONG_PAUSE, THROTTLED_SHARE};

/// The shortest CPU delay that is considered. A shorter one cannot make a request slow.
const SHORTEST_DELAY: Delay = Delay(50);
/// CPU throttling counts as lasting only if it goes on for at least this many seconds.
const MIN_DURATION_SECONDS: f64 = 3.0;
/// A member that uses this part of a CPU may be keeping the machine busy itself.
const BUSY_SHARE: f64 = 0.15;
/// Reading this many pages of memory from the disk in a second is swapping.
const SWAP_FAULTS: f64 = 30.0;

fn occurrence(context: &Context, slice: &Slice) -> Option<Occurrence> {
    let processor = &slice.processor;
    let per_second = |time: u64| (time as f64 / slice.period.seconds().max(1.0)) as u64;
    let held_back = per_second(processor.throttled_us).max(per_second(processor.run_queue_us) / 2);
    let delay = processor.longest_pause_us.max(processor.longest_turn_us).max(held_back / 2);
    // A slice ends only when the process runs again, so it contains the whole pause.
    // But etcd logs a late heartbeat only afterwards.
    let period =
        slice.period.widened(Micros(context.by_product(0, processor.longest_turn_us)), Micros(0));
    (delay >= context.us(SHORTEST_DELAY)).then_some(Occurrence { period, delay })
}

/// The kind of trouble, the description that follows the member's name, and the advice.
fn explain(figures: &Processor, seconds: f64) -> (Kind, String, &'static str) {
    let share = |time: u64| percent((time as f64 / 1e6 / seconds).min(1.0));
    let longest = time(figures.longest_pause_us.max(figures.longest_turn_us));
    let is_throttled = figures.throttled_us > 0 && 3 * figures.throttled_us >= figures.paused_us;
    if is_throttled {
        let share = share(figures.throttled_us);
        let words =
            format!("is throttled by its CPU limit: it did not run for {share} of the time.");
        let advice = "Raise or remove the CPU limit of its container or service (resources.limits.\
                      cpu, CPUQuota=).";
        return (Kind::ThrottledProcess, words, advice);
    }
    if figures.major_faults as f64 >= SWAP_FAULTS * seconds {
        let words = format!(
            "is short of memory: it read {} pages of its own back from the disk, has {} in swap, \
             and paused for up to {longest}.",
            count(figures.major_faults),
            size(figures.swapped_bytes),
        );
        return (Kind::SwappingProcess, words, "Give it more memory, or turn off swap for it.");
    }
    if figures.run_queue_us >= figures.paused_us.max(figures.longest_turn_us / 2) {
        let words = format!(
            "lacks a CPU on its busy machine: its threads waited {} times as long as they ran.",
            number(figures.run_queue_us as f64 / figures.used_us.max(1) as f64, 1),
        );
        let advice = "Find what uses that machine's CPUs with `top`. Move it away, or give the \
                      member a higher priority (CPUWeight=, nice).";
        return (Kind::StarvedProcess, words, advice);
    }
    if 2 * figures.longest_pause_us < figures.longest_turn_us {
        let words = format!("was busy: its main thread took no message for up to {longest}.");
        return (Kind::BusyMember, words, "See who keeps it busy with `laconic budget`.");
    }
    let causes = if 2 * figures.stolen_us >= figures.paused_us {
        "the hypervisor gave its machine's CPUs to others"
    } else {
        "the process or its machine was stopped, frozen or throttled from outside"
    };
    let longest = time(figures.longest_pause_us);
    let words = if figures.paused_us > 2 * figures.longest_pause_us {
        let share = share(figures.paused_us);
        format!("did not run for {share} of the time, in pauses of up to {longest}: {causes}.")
    } else {
        format!("did not run for {longest}: {causes}.")
    };
    let advice = "Look for a CPU limit, a snapshot or migration of the virtual machine, a frozen \
                  container or a debugger at that time.";
    (Kind::PausedProcess, words, advice)
}

/// Like [`explain`] for etcd, which shows only from outside that it does not run.
fn explain_etcd(figures: &Processor, seconds: f64) -> (Kind, String, &'static str) {
    if figures.longest_pause_us < figures.longest_turn_us {
        let words = format!(
            "sent its heartbeats up to {} late. etcd's log blames the disk for that, but a pause \
             or a lack of CPU looks the same.",
            time(figures.longest_turn_us)
        );
        let advice = "Test its disk with `iostat -x 1`, and its CPU with `top`. Or run the doctor \
                      with --endpoints while that happens, which tells those apart.";
        return (Kind::BusyMember, words, advice);
    }
    let words = format!(
        "left calls unanswered that need no disk, for {} of the time and up to {} at once. So its \
         process was stopped, throttled or short of CPU, unless the network to it fails.",
        percent((figures.paused_us.max(figures.longest_pause_us) as f64 / 1e6 / seconds).min(1.0)),
        time(figures.longest_pause_us),
    );
    let advice = "Look for a CPU limit on its container or service, for swapping, and with `top` \
                  for other load on its machine.";
    (Kind::PausedProcess, words, advice)
}

fn cpu_suspect(context: &Context, rank: u8, run: &[(&Slice, Occurrence)]) -> Suspect {
    let mut figures = Processor::default();
    let mut seconds = 0.0;
    for (slice, _) in run {
        figures.merge(&slice.processor);
        seconds += slice.period.seconds();
    }
    let (kind, words, advice) =
        context.by_product::<fn(&Processor, f64) -> _>(explain, explain_etcd)(&figures, seconds);
    let whole = span(run.iter().map(|(slice, _)| slice.period));
    let held_back = figures.paused_us.max(figures.throttled_us);
    let is_lasting = whole.seconds() >= MIN_DURATION_SECONDS
        && THROTTLED_SHARE.is_reached(held_back, whole.length().0);
    let is_busy = figures.used_us as f64 / 1e6 >= BUSY_SHARE * seconds;
    // etcd's metrics cannot distinguish waiting for a CPU from being paused, so starvation is
    // always possible there.
    let may_be_starved = context.by_product(kind == Kind::StarvedProcess, true);
    let longest = context.by_product(0, figures.longest_turn_us).max(figures.longest_pause_us);
    let name = context.name(rank);
    Suspect {
        members: vec![rank],
        resource: Resource::Processor(rank),
        description: format!("{name} {words}"),
        advice: advice.into(),
        severity: warning_if(is_lasting || longest >= context.us(LONG_PAUSE)),
        may_be_load: kind == Kind::BusyMember || (may_be_starved && is_busy),
        ..Suspect::new(kind, name, run.iter().map(|(_, occurrence)| *occurrence).collect())
    }
}

pub fn suspects(context: &Context) -> Vec<Suspect> {
    let mut found = Vec::new();
    for member in context.members() {
        let rank = member.state.rank;
        let slices = context.around(member).iter();
        let seen = slices.filter_map(|slice| Some((slice, occurrence(context, slice)?)));
        let find = |run: Vec<_>| cpu_suspect(context, rank, &run);
        for run in runs_by_size(seen.collect(), |(_, occurrence)| *occurrence) {
            found.push(Suspect::of_incident(context, run, |(_, it)| it.period, find));
        }
    }
    found
}
