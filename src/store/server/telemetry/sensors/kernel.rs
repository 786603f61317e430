//! Reads Linux's statistics about this process. Each file can be missing, and its figures are
//! then 0. None of the files is on a disk.

use std::collections::HashMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

use laconic_history::counts::Spent;
use laconic_history::{Level, MachineKills, MemoryKills, Processor};
use laconic_mvcc::frame::DiskCounters;
use rustix::time::{ClockId, clock_gettime};

const CGROUPS: &str = "/sys/fs/cgroup";
/// `/proc/stat` counts in hundredths of a second on every architecture.
const TICK_US: u64 = 10_000;

/// The syncs of the file `history`.
pub static HISTORY_SYNCS: AtomicU64 = AtomicU64::new(0);
/// The directory in `/proc` of the thread that writes the log.
static LOG_THREAD: OnceLock<PathBuf> = OnceLock::new();

fn read(path: impl AsRef<Path>) -> String {
    fs::read_to_string(path).unwrap_or_default()
}

/// The number after `name` in a file with one name on each line.
fn number_after_name(text: &str, name: &str) -> Option<u64> {
    let mut lines = text.lines().map(str::split_whitespace);
    lines
        .find_map(|mut words| if words.next()? == name { words.next()?.parse().ok() } else { None })
}

fn number_in_column(text: &str, place: usize) -> u64 {
    text.split_whitespace().nth(place).and_then(|word| word.parse().ok()).unwrap_or(0)
}

/// Replaces the log's counts in `spent` with all fsyncs and all writes of this process. The kernel
/// counts whole pages, which is what wears the disk. The first call sets the zero point.
pub fn count_disk_writes(spent: &mut Spent) {
    static WRITTEN_AT_START: OnceLock<u64> = OnceLock::new();
    let written = number_after_name(&read("/proc/self/io"), "write_bytes:").unwrap_or(0);
    let since_start = written.saturating_sub(*WRITTEN_AT_START.get_or_init(|| written));
    // The kernel reports no written bytes for an in-memory file system, so keep the log's own count
    // if that is higher.
    spent.bytes_written = spent.bytes_written.max(since_start);
    spent.syncs = laconic_wal::syncs() + HISTORY_SYNCS.load(Ordering::Relaxed);
}

/// Records that the calling thread writes the log.
pub fn mark_log_thread() {
    if let Ok(directory) = fs::canonicalize("/proc/thread-self") {
        LOG_THREAD.get_or_init(|| directory);
    }
}

/// The figures of [`count_disk_writes`], with the bytes of the log apart from the others.
pub fn disk_meter() -> DiskCounters {
    let mut spent = Spent::default();
    count_disk_writes(&mut spent);
    let of_thread =
        LOG_THREAD.get().and_then(|it| number_after_name(&read(it.join("io")), "write_bytes:"));
    let log_bytes = of_thread.unwrap_or(spent.bytes_written);
    let other_bytes = spent.bytes_written.saturating_sub(log_bytes);
    DiskCounters { syncs: spent.syncs, log_bytes, other_bytes }
}

/// The directories of the cgroup that has `controller` for this process, and of its parents. `list`
/// is the text of `/proc/self/cgroup`.
fn cgroups(list: &str, controller: &str) -> Vec<PathBuf> {
    let entries = list.lines().filter_map(|line| line.split_once(':')?.1.split_once(':'));
    let entries = Vec::from_iter(entries);
    // With cgroup v1, a line names its controllers. The line without names is the cgroup v2
    // hierarchy, which has all other controllers.
    let named = entries.iter().find(|(names, _)| names.split(',').any(|name| name == controller));
    let Some((mount, path)) = named.or(entries.iter().find(|(names, _)| names.is_empty())) else {
        return Vec::new();
    };
    let root = Path::new(CGROUPS).join(mount);
    let directory = |path: &Path| root.join(path.strip_prefix("/").unwrap_or(path));
    Path::new(path).ancestors().map(directory).collect()
}

/// The counters that only grow.
#[derive(Default)]
struct Counters {
    used_us: u64,
    stolen_us: u64,
    major_faults: u64,
    /// The time in the run queue by thread, because threads can end.
    run_queue_ns: HashMap<PathBuf, u64>,
    /// The throttled time by cgroup, because a process can be moved.
    throttled_us: HashMap<PathBuf, u64>,
}

impl Counters {
    fn read(cgroup_list: &str) -> Counters {
        let used = clock_gettime(ClockId::ProcessCPUTime);
        let threads = fs::read_dir("/proc/self/task").into_iter().flatten().flatten();
        let waits =
            threads.map(|it| (it.path(), number_in_column(&read(it.path().join("schedstat")), 1)));
        let throttled = cgroups(cgroup_list, "cpu").into_iter().filter_map(|directory| {
            let text = read(directory.join("cpu.stat"));
            let of_version_1 = || Some(number_after_name(&text, "throttled_time")? / 1_000);
            Some((directory, number_after_name(&text, "throttled_usec").or_else(of_version_1)?))
        });
        let machine = read("/proc/stat");
        let cpus = machine.lines().filter(|line| line.starts_with("cpu")).count().max(2) - 1;
        // Parse the fields after the last `)`, because the program's name before it may contain any
        // character.
        let process = read("/proc/self/stat");
        let after_name = process.rsplit(')').next().unwrap_or_default();
        Counters {
            used_us: used.tv_sec as u64 * 1_000_000 + used.tv_nsec as u64 / 1_000,
            stolen_us: number_in_column(&machine, 8) * TICK_US / cpus as u64,
            major_faults: number_in_column(after_name, 9),
            run_queue_ns: waits.collect(),
            throttled_us: throttled.collect(),
        }
    }
}

/// Reads the CPU and memory statistics of this process.
pub struct ProcessStatsReader {
    previous_counters: Counters,
}

impl ProcessStatsReader {
    pub fn new() -> ProcessStatsReader {
        ProcessStatsReader { previous_counters: Counters::read(&read("/proc/self/cgroup")) }
    }

    /// The figures since the last call, and the memory.
    pub fn take(&mut self) -> (Processor, Level) {
        let cgroup_list = read("/proc/self/cgroup");
        let before = std::mem::replace(&mut self.previous_counters, Counters::read(&cgroup_list));
        let now = &self.previous_counters;
        let waited = now.run_queue_ns.iter().map(|(thread, waited)| {
            waited.saturating_sub(before.run_queue_ns.get(thread).copied().unwrap_or(0))
        });
        let throttled = now.throttled_us.iter().filter_map(|(cgroup, throttled)| {
            throttled.checked_sub(*before.throttled_us.get(cgroup)?)
        });
        let status = read("/proc/self/status");
        let processor = Processor {
            used_us: now.used_us.saturating_sub(before.used_us),
            run_queue_us: waited.sum::<u64>() / 1_000,
            throttled_us: throttled.max().unwrap_or(0),
            stolen_us: now.stolen_us.saturating_sub(before.stolen_us),
            major_faults: now.major_faults.saturating_sub(before.major_faults),
            swapped_bytes: number_after_name(&status, "VmSwap:").unwrap_or(0) << 10,
            ..Processor::default()
        };
        let own = number_after_name(&status, "RssAnon:").unwrap_or(0) << 10;
        (processor, Level::new(own, memory_limit(&cgroup_list)))
    }
}

/// The limit of the cgroup in `directory`, if that is below the machine's memory.
fn limit_of(directory: &Path, machine: u64) -> Option<u64> {
    let files = ["memory.max", "memory.limit_in_bytes"].map(|name| read(directory.join(name)));
    files.iter().find_map(|text| text.trim().parse().ok()).filter(|limit| *limit < machine)
}

fn machine_memory() -> u64 {
    number_after_name(&read("/proc/meminfo"), "MemTotal:").unwrap_or(0) << 10
}

/// The lowest limit of this process's cgroups, or else the machine's memory.
fn memory_limit(cgroup_list: &str) -> u64 {
    let machine = machine_memory();
    let directories = cgroups(cgroup_list, "memory");
    directories.iter().filter_map(|directory| limit_of(directory, machine)).min().unwrap_or(machine)
}

/// The out-of-memory kills in the nearest cgroup of this process that has a limit and any kills.
/// The larger cgroups count other programs.
fn cgroup_kills(cgroup_list: &str) -> Option<MemoryKills> {
    let machine = machine_memory();
    cgroups(cgroup_list, "memory").iter().take(2).find_map(|directory| {
        let files = ["memory.events", "memory.oom_control"].map(|name| read(directory.join(name)));
        let count = files
            .iter()
            .find_map(|text| number_after_name(text, "oom_kill"))
            .filter(|it| *it > 0)?;
        Some(MemoryKills { count, limit: limit_of(directory, machine)?, is_of_machine: false })
    })
}

pub fn machine_kills() -> Option<MachineKills> {
    let boot = read("/proc/sys/kernel/random/boot_id").trim().to_owned();
    Some(MachineKills { boot, count: number_after_name(&read("/proc/vmstat"), "oom_kill")? })
}

/// The out-of-memory kills that may have ended the last process, which had recorded the count
/// `before`. systemd and kubelet give each process a new cgroup, so often only the machine's count
/// is left.
pub fn memory_kills(before: Option<MachineKills>) -> Option<MemoryKills> {
    let cgroup_list = read("/proc/self/cgroup");
    let limit = memory_limit(&cgroup_list);
    let Some(now) = machine_kills() else { return cgroup_kills(&cgroup_list) };
    let count = match before {
        Some(before) if before.boot == now.boot => now.count.saturating_sub(before.count),
        // The last process recorded no count. With a low memory limit, it may have been killed
        // before it could, so consider all of the machine's kills.
        None if limit < machine_memory() => now.count,
        _ => 0,
    };
    let of_machine = MemoryKills { count, limit, is_of_machine: true };
    (count > 0).then(|| cgroup_kills(&cgroup_list).unwrap_or(of_machine))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cgroup_is_found_in_both_versions() {
        let found =
            |list| Vec::from_iter(cgroups(list, "cpu").iter().map(|it| it.display().to_string()));
        let second = ["/sys/fs/cgroup/a/b", "/sys/fs/cgroup/a", "/sys/fs/cgroup/"];
        assert_eq!(found("0::/a/b\n"), second);
        let first = ["/sys/fs/cgroup/cpu,cpuacct/a", "/sys/fs/cgroup/cpu,cpuacct/"];
        assert_eq!(found("3:cpuset:/x\n2:cpu,cpuacct:/a\n0::/y\n"), first);
        assert!(found("").is_empty());
    }
}
