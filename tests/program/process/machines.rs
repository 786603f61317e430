//! Disks that are full, and a machine that has slept. Few machines let a test have these.

use std::fs::File;
use std::io::Write;
use std::process::Command;

use laconic_records::archive::read_records;
use rustix::process::Signal;
use serde_json::{Value, json};

use super::{PROGRAM, Running, append, lost_instruments};

/// A replica with a disk of its own, which `mount` makes.
fn with_disk(mount: &str) -> Command {
    let mut command = Command::new("unshare");
    let script = format!("{mount} && exec \"$@\"");
    command.args(["--map-root-user", "--mount", "sh", "-c", &script, "sh", PROGRAM, "replica"]);
    command
}

/// A disk of 256 KiB is too small: at once for the black box, later for records and spans, at the
/// end for the last figures. So there are four lines for four instruments.
#[test]
#[ignore = "needs a kernel that lets it mount a small disk of its own (unshare, of util-linux)"]
fn on_a_disk_that_is_full_a_replica_serves_on_and_says_so() {
    let directory = tempfile::tempdir().unwrap();
    let mut command = with_disk("mount -t tmpfs -o size=256k none \"$LACONIC_OUT\"");
    command.env("LACONIC_SPANS", "1");
    let out = directory.path();
    let boxes = out.join("boxes");
    let replica = Running::launch(command, &[("LACONIC_OUT", out), ("LACONIC_BLACK_BOX", &boxes)]);
    (1..=3_000).for_each(|term| replica.assert_serves(term));
    let (status, printed) = replica.stop(Signal::TERM);
    let full = |line: &str| line.contains("No space left on device");
    assert!(printed.lines().all(full), "{printed}");
    let mut lost = lost_instruments(&printed);
    assert_eq!(lost[0], "LACONIC_BLACK_BOX", "at once");
    assert!(printed.lines().last().unwrap().contains("0001.prom"), "in the end: {printed}");
    lost.sort_unstable();
    assert_eq!(lost, ["LACONIC_BLACK_BOX", "LACONIC_OUT", "LACONIC_OUT", "LACONIC_SPANS"]);
    assert_eq!(status.code(), Some(4), "records that were asked for are missing");
    assert_eq!(std::fs::read_dir(out).unwrap().count(), 0, "the disk was its own");
}

/// The log has room for 20,000 puts of 1 kB, and a snapshot of them has none beside it.
#[test]
#[ignore = "needs a kernel that lets it mount a small disk of its own (unshare, of util-linux)"]
fn a_snapshot_that_does_not_fit_on_the_disk_stops_no_replica() {
    let directory = tempfile::tempdir().unwrap();
    let command = with_disk("mount -t tmpfs -o size=28m none \"$LACONIC_DATA\"");
    let replica = Running::launch(command, &[("LACONIC_DATA", directory.path())]);
    let value = "v".repeat(1_000);
    for round in 0..400 {
        let put = |place| json!([1, ["0100", format!("{place}"), format!("{place}"), value]]);
        let before = round * 50;
        let mut append: Value = serde_json::from_str(&append(1)).unwrap();
        append["round"] = json!(round + 1);
        append["previous"] = json!([u64::from(before > 0), before]);
        append["commit"] = json!(before);
        append["entries"] = (before..before + 50).map(put).collect();
        replica.send(append.to_string().as_bytes());
        let reply = replica.read_until(|reply| reply["type"] == "append_reply");
        assert_eq!(reply["through"], before + 50, "{reply}");
    }
    let (status, printed) = replica.stop(Signal::TERM);
    assert_eq!(status.code(), Some(0), "{printed}");
    assert!(printed.contains("old segments are kept until a snapshot succeeds"), "{printed}");
    assert!(printed.contains("the disk is nearly full"), "{printed}");
}

/// Some file systems cannot write past the system's cache.
#[test]
#[ignore = "needs a kernel that lets it mount a disk in memory (unshare, of util-linux)"]
fn on_a_disk_that_is_written_through_the_cache_alone_a_replica_stores() {
    let directory = tempfile::tempdir().unwrap();
    let command = with_disk("mount -t ramfs none \"$LACONIC_DATA\"");
    let replica = Running::launch(command, &[("LACONIC_DATA", directory.path())]);
    // It answers what it has stored.
    (1..=10).for_each(|term| replica.assert_serves(term));
    replica.stop_cleanly();
}

/// There a store into a mapped file needs new room, though the file has its own: SIGBUS.
#[test]
#[ignore = "needs root, a loop device and btrfs-progs"]
fn on_a_full_disk_that_copies_on_write_a_replica_with_a_black_box_serves_on() {
    let directory = tempfile::tempdir().unwrap();
    let (disk, image) = (directory.path().join("disk"), directory.path().join("image"));
    std::fs::create_dir(&disk).unwrap();
    File::create(&image).unwrap().set_len(120 << 20).unwrap();
    let script = "mkfs.btrfs -q -M \"$IMAGE\" && mount -o loop \"$IMAGE\" \"$LACONIC_BLACK_BOX\" \
                  && exec \"$@\"";
    let mut command = Command::new("unshare");
    command.args(["--mount", "sh", "-c", script, "sh", PROGRAM, "replica"]).env("IMAGE", &image);
    let replica = Running::launch(command, &[("LACONIC_BLACK_BOX", &disk)]);
    let inside = format!("/proc/{}/root{}", replica.child.0.id(), disk.display());
    // What one file has no room for, another may have.
    let files = [1 << 20, 1 << 16, 1 << 12]
        .map(|block| (File::create(format!("{inside}/fill{block}")).unwrap(), block));
    for (mut file, block) in files {
        while file.write_all(&vec![b'x'; block]).is_ok() {}
        rustix::fs::sync();
    }
    (1..=3_000).for_each(|term| replica.assert_serves(term));
    let (status, printed) = replica.stop(Signal::TERM);
    assert_eq!(status.code(), Some(0), "{printed}");
}

/// Else a leader that wakes would believe in a lease that is long over.
#[test]
#[ignore = "needs a kernel with namespaces for time (unshare, of util-linux)"]
fn the_clock_of_a_replica_counts_the_time_in_which_the_machine_sleeps() {
    let directory = tempfile::tempdir().unwrap();
    let slept_seconds = 10_000_000;
    let mut command = Command::new("unshare");
    command.args(["--map-root-user", "--time", "--boottime", &slept_seconds.to_string()]);
    command.args([PROGRAM, "replica"]);
    let replica = Running::launch(command, &[("LACONIC_OUT", directory.path())]);
    replica.assert_serves(1);
    assert_eq!(replica.stop(Signal::TERM).0.code(), Some(0));
    let header = read_records(&directory.path().join("records/0001.bin")).unwrap().header;
    assert!(header.clock_start_us > slept_seconds * 1_000_000, "{header:?}");
}
