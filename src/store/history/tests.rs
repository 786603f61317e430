//! The bounds of a history, and what survives its file.

use laconic_raft::Micros;

use crate::counts::Tally;
use crate::*;

const START: u64 = 1_700_000_000;

/// A slice of these seconds after the start, with one request in each.
fn slice(from: u64, until: u64) -> Slice {
    let [from_us, until_us] = [from, until].map(|time| Micros::from_seconds(START + time));
    let total = Tally { requests: until - from, ..Tally::default() };
    Slice { period: Period::new(from_us, until_us), total, ..Slice::default() }
}

fn troubled(second: u64) -> Slice {
    let slow = vec![SlowRequests { wait: Wait::Disk, count: 1, longest_us: 900_000 }];
    Slice { slow, ..slice(second, second + 1) }
}

/// `slice` with names that do not compress.
fn with_names(mut slice: Slice) -> Slice {
    let row = |number: u64| {
        let hash = |part: u64| (slice.period.from.0 + 100 * number + part).to_le_bytes();
        let parts = (0..6).map(|part| format!("{:x}", xxhash_rust::xxh3::xxh3_64(&hash(part))));
        UsageRow { what: parts.collect(), tally: slice.total, ..UsageRow::default() }
    };
    slice.prefixes = (0..24).map(row).collect();
    slice
}

fn unpacked(history: &History) -> Vec<Slice> {
    history.since(Micros(0)).iter().map(CompressedSlice::unpack).collect()
}

#[test]
fn r73_a_history_counts_everything_for_a_week_and_keeps_the_second_of_a_trouble() {
    const STEP: u64 = 1_800;
    const DAY: u64 = 86_400;
    let trouble = 2 * DAY + 5 * STEP;
    let mut history = History::default();
    for from in (0..8 * DAY).step_by(STEP as usize) {
        let has_trouble = from == trouble;
        if has_trouble {
            history.push(CompressedSlice::of(&troubled(from)));
        }
        history.push(CompressedSlice::of(&slice(from + u64::from(has_trouble), from + STEP)));
    }
    (8 * DAY..8 * DAY + 400)
        .for_each(|from| history.push(CompressedSlice::of(&slice(from, from + 1))));

    let slices = unpacked(&history);
    let sum = Slice::sum(&slices);
    assert!((7 * DAY..7 * DAY + 2 * 3_600).contains(&(sum.period.seconds() as u64)));
    assert_eq!(sum.total.requests, sum.period.seconds() as u64);
    assert!(slices.contains(&troubled(trouble)));
    let seconds = slices.iter().rev().take_while(|slice| slice.period.seconds() == 1.0).count();
    assert!((300..=310).contains(&seconds) && slices.len() < 600, "{seconds} of {}", slices.len());
}

#[test]
fn r73_a_history_that_is_too_large_becomes_coarser_and_loses_no_time() {
    let large = |second| CompressedSlice::of(&with_names(slice(second, second + 1)));
    let count = (History::MAX_BYTES / large(0).bytes.len() + 20) as u64;
    let mut history = History::new((0..count).map(large).collect());
    history.push(large(count));
    assert!(history.bytes() <= History::MAX_BYTES);
    assert_eq!(unpacked(&history).iter().map(|it| it.total.requests).sum::<u64>(), count + 1);
}

const YEAR: u64 = 365 * 86_400;

/// The history of runs that start at these seconds, and last ten seconds each.
fn runs(starts: &[u64]) -> History {
    let mut history = History::default();
    for second in starts.iter().flat_map(|&start| start..start + 10) {
        let mut slice = slice(second, second + 1);
        slice.events.push((slice.period.from, Event::Ready));
        history.push(CompressedSlice::of(&slice));
    }
    history
}

#[test]
fn r73_a_clock_that_is_ahead_neither_drops_nor_merges_the_past() {
    for ahead in [86_400, 10 * YEAR] {
        assert!(unpacked(&runs(&[0, ahead])).starts_with(&unpacked(&runs(&[0]))), "{ahead}");
    }
}

#[test]
fn r73_a_right_clock_brings_runs_back_from_the_future() {
    let mut history = runs(&[0, YEAR, 10 * YEAR]);
    assert!(history.correct_future_times(Micros::from_seconds(START + 100)));
    history.push(CompressedSlice::of(&slice(100, 101)));

    let slices = unpacked(&history);
    assert!(slices.starts_with(&unpacked(&runs(&[0]))));
    assert!(slices[..30].iter().all(|slice| slice.events[0].0 == slice.period.from));
    assert_eq!(slices.chunk_by(|one, next| one.period.until == next.period.from).count(), 4);
    let saved = file::encode(&MemberHistory::default(), history.since(Micros(0)));
    assert_eq!(file::decode(&saved).slices.len(), 31);
}

#[test]
fn r73_a_clock_that_is_behind_changes_no_slice() {
    for now in [0, START - YEAR, START + 5, START + 15, START + 25] {
        let mut history = runs(&[0, 20]);
        assert!(!history.correct_future_times(Micros::from_seconds(now)), "{now}");
        assert_eq!(unpacked(&history), unpacked(&runs(&[0, 20])));
    }
}

/// Runs a schedule on `slices`. Returns the pages that it has written, and what a crash leaves.
fn saved(slices: impl Iterator<Item = Slice>) -> (u64, Vec<Slice>) {
    let mut schedule = SaveSchedule::new(Some(0));
    let mut bytes = Vec::new();
    let mut written = 0;
    for slice in slices {
        schedule.add(slice);
        if let Some(Save::Append(slices)) = schedule.take_due_save() {
            let records = file::encode(&MemberHistory::default(), &slices);
            written += (bytes.len() + records.len()).div_ceil(4_096) - bytes.len() / 4_096;
            bytes.extend(&records);
            schedule.on_saved(records.len() as u64, Some(bytes.len() as u64));
        }
    }
    let kept = file::decode(&bytes).slices.iter().map(CompressedSlice::unpack).collect();
    (written as u64 * 4_096, kept)
}

fn writing(mut slice: Slice, bytes: u64) -> Slice {
    slice.spent.log_syncs = 1;
    slice.spent.bytes_written = bytes;
    slice
}

#[test]
fn r73_saving_adds_at_most_a_hundredth_and_nothing_while_idle() {
    for bytes in [20_000, 200_000, 2_000_000] {
        let busy = |second| writing(with_names(slice(second, second + 1)), bytes);
        let (written, kept) = saved((0..120).map(busy));
        assert!(100 * written <= 120 * bytes, "{written} for {bytes} a second");
        let sum = Slice::sum(&kept);
        assert!(sum.total.requests >= 50 && sum.total.requests == sum.period.seconds() as u64);
    }
    let paused = |second| {
        let processor = Processor { longest_pause_us: 900_000, ..Processor::default() };
        Slice { processor, ..slice(second, second + 1) }
    };
    assert_eq!(saved((0..60).map(paused)).0, 0);
}

#[test]
fn r73_trouble_is_saved_at_once_and_its_credit_ends() {
    let (_, kept) = saved((0..20).map(|second| slice(second, second + 1)).chain([troubled(20)]));
    assert_eq!(kept.last(), Some(&troubled(20)));
    let hours = (0..1_000)
        .map(|turn| Slice { period: slice(20 * turn, 20 * turn + 20).period, ..troubled(0) });
    assert!(saved(hours).0 <= 1 << 20);
}

#[test]
fn a_damaged_file_keeps_its_other_slices() {
    let slices =
        Vec::from_iter((0..5).map(|second| CompressedSlice::of(&slice(second, second + 1))));
    let bytes = file::encode(&MemberHistory::default(), &slices);
    assert_eq!(file::decode(&bytes).intact_bytes, Some(bytes.len() as u64));
    for place in (0..bytes.len()).step_by(7) {
        let mut flipped = bytes.clone();
        flipped[place] ^= 4;
        let stored = file::decode(&flipped);
        let left = stored.slices.len() + usize::from(stored.state.is_some());
        assert_eq!((left, stored.intact_bytes), (5, None), "at {place}");
        assert!(file::decode(&bytes[..place]).slices.len() < 5);
    }
}

#[test]
fn a_busy_key_is_found_among_endless_others() {
    let mut table = UsageTable::default();
    let one = Tally { requests: 1, commits: 1, ..Tally::default() };
    for number in 0..50_000 {
        let key =
            if number > 1_000 && number % 20 == 0 { "hot".into() } else { format!("k{number}") };
        table.add_key(Sender::client(&"client".into()), key.as_bytes(), &one);
    }
    let mut rows = table.into_rows();
    UsageRow::keep_largest(&mut rows, 1);
    assert!(rows[0].what == "hot" && rows[0].tally.commits > 2_300, "{rows:?}");
}

#[test]
fn a_client_with_endless_prefixes_keeps_its_sum() {
    let mut table = UsageTable::default();
    let one = Tally { requests: 1, ..Tally::default() };
    for number in 0..5_000 {
        let prefix = format!("/jobs/{number}/");
        table.add_source(Sender::client(&"spread".into()), Operation::Put, prefix.as_bytes(), &one);
    }
    let mut rows = table.into_rows();
    UsageRow::fold_smallest(&mut rows, 4);
    assert_eq!((&*rows[0].what, rows[0].tally.requests, rows.len()), ("/jobs/", 4_997, 4));
}

#[test]
fn a_saved_file_is_read_packed_or_not_and_others_are_refused() {
    let member = MemberHistory { slices: vec![troubled(0)], ..MemberHistory::default() };
    let packed = Evidence { members: vec![member], ..Evidence::default() }.encode();
    let plain = std::io::read_to_string(flate2::read::GzDecoder::new(&*packed)).unwrap();
    for bytes in [&*packed, plain.as_bytes(), format!("\u{feff}{plain}").as_bytes()] {
        assert_eq!(Evidence::decode(bytes).unwrap().members[0].slices, [troubled(0)]);
    }
    let later = plain.replace("\"laconic_evidence\":1", "\"laconic_evidence\":3");
    for (bytes, words) in [
        (&packed[..packed.len() / 2], "cannot be read to its end"),
        (b"{}", "not a file of"),
        (later.as_bytes(), "a later version"),
    ] {
        assert!(Evidence::decode(bytes).unwrap_err().contains(words), "{words}");
    }
}

#[test]
fn operations_keep_their_released_names() {
    let released = [
        (Operation::Any, ""),
        (Operation::Range, "range"),
        (Operation::Put, "put"),
        (Operation::Delete, "delete"),
        (Operation::Txn, "txn"),
        (Operation::Compact, "compact"),
        (Operation::Watch, "watch"),
        (Operation::NewWatcher, "new watcher"),
        (Operation::LeaseGrant, "lease grant"),
        (Operation::LeaseRevoke, "lease revoke"),
        (Operation::LeaseQuery, "lease query"),
        (Operation::KeepAlive, "keep-alive"),
        (Operation::KeepAliveStream, "keep-alive stream"),
        (Operation::LockOrElection, "lock or election"),
        (Operation::Login, "login"),
        (Operation::Defragment, "defragment"),
        (Operation::Backup, "backup"),
        (Operation::Maintenance, "maintenance"),
        (Operation::Connect, "connect"),
        (Operation::Http, "HTTP"),
    ];
    for (operation, name) in released {
        assert_eq!(serde_json::to_value(operation).unwrap(), name);
        assert_eq!(serde_json::from_value::<Operation>(name.into()).unwrap(), operation);
    }
}

#[test]
fn an_operation_of_a_later_version_keeps_its_name() {
    let later: Operation = serde_json::from_value("lease transfer".into()).unwrap();
    assert_eq!(serde_json::to_value(later).unwrap(), "lease transfer");
    assert_ne!(later, Operation::from_name("lease split"));

    // An overlong name is cut between two characters.
    let overlong = Operation::from_name(&format!("x{}", "é".repeat(100)));
    assert_eq!(overlong.name(), format!("x{}", "é".repeat(14)));
}

#[test]
fn the_marker_of_a_start_shows_a_crash_until_the_first_slice_replaces_it() {
    let first = slice(5, 6);
    let started = Event::Started { after: ExitKind::Never, number: 1, memory_kills: None };
    let marker = Slice::start_marker(first.period.from, started);
    let stored = |slices: &[&Slice]| {
        let packed = Vec::from_iter(slices.iter().copied().map(CompressedSlice::of));
        file::decode(&file::encode(&MemberHistory::default(), &packed)).slices
    };

    assert_eq!(History::new(stored(&[&marker])).last_exit(), ExitKind::Crash);
    assert_eq!(stored(&[&marker, &slice(9, 10)]).len(), 2, "a later process keeps the marker");
    let unpacked = Vec::from_iter(stored(&[&marker, &first]).iter().map(CompressedSlice::unpack));
    assert_eq!(unpacked, [first]);
}

#[test]
fn a_new_member_has_not_been_silent_since_before_it_was_added() {
    let mut meter = ProbeMeter::default();
    meter.begin_probe(Micros::from_seconds(1));
    meter.on_down(Micros::from_seconds(20));
    let link = meter.take(Micros::from_seconds(21));
    assert_eq!((link.down_us, link.longest_probe_us), (1_000_000, 0));
}
