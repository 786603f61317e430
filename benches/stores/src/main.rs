//! Compares the sync and recovery times of our store with maintained libraries and a plain file.
//! `cargo run --release` prints ratios within one run. The folder is created in the current one,
//! because `/tmp` may be in memory.

use std::fs::{File, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use fjall::{Database, Keyspace, KeyspaceCreateOptions, PersistMode};
use laconic::interface::Address;
use laconic::raft::{Entry, Micros, Unstored};
use laconic::store::{Folder, Owner, SEGMENT_BYTES, Store};
use laconic::wire::Membership;
use raft_engine::{Config, Engine, LogBatch};
use redb::{ReadableDatabase, ReadableTable, TableDefinition};

type Failure = Box<dyn std::error::Error>;

/// Length of a command, in bytes: about that of a put of the course.
const COMMAND_BYTES: usize = 100;
/// How many entries are committed together.
const GROUPS: [u64; 3] = [1, 64, 4_096];
/// How many entries are found again.
const RECOVERED: u64 = 1_000_000;
const TABLE: TableDefinition<u64, &[u8]> = TableDefinition::new("log");

/// Something that keeps a log.
trait Log {
    /// Appends `count` entries from index `first`, and syncs them.
    fn commit(&mut self, first: u64, count: u64) -> Result<(), Failure>;
}

/// The least that any store does: writes into a file that has its length, and syncs it.
struct Plain {
    file: File,
    at: u64,
}

impl Plain {
    fn open(folder: &Path) -> Result<Plain, Failure> {
        let path = folder.join("plain");
        std::fs::write(&path, vec![0; 64 << 20])?;
        let file = OpenOptions::new().write(true).open(path)?;
        file.sync_all()?;
        Ok(Plain { file, at: 0 })
    }
}

impl Log for Plain {
    fn commit(&mut self, _: u64, count: u64) -> Result<(), Failure> {
        let bytes = vec![7; count as usize * COMMAND_BYTES];
        self.at = if self.at + bytes.len() as u64 > 64 << 20 { 0 } else { self.at };
        self.file.write_all_at(&bytes, self.at)?;
        self.at += bytes.len() as u64;
        Ok(self.file.sync_data()?)
    }
}

struct Ours(Store<Folder>);

impl Ours {
    fn open(folder: &Path) -> Result<(Ours, usize), Failure> {
        let members = Membership::new(Address(0), &[Address(1), Address(2)])?;
        let folder = Folder::take(&folder.join("ours"))?;
        let (store, opened) = Store::open(folder, &Owner::of(&members), (1, None), SEGMENT_BYTES)?;
        Ok((Ours(store), opened.stored.log.last_index() as usize))
    }
}

impl Log for Ours {
    fn commit(&mut self, first: u64, count: u64) -> Result<(), Failure> {
        let entry = |_| Entry { term: 1, command: Arc::from([7; COMMAND_BYTES]) };
        self.0.write(&Unstored {
            term: 1,
            voted_for: None,
            longest_promise: Micros(0),
            commit: 0,
            after: first - 1,
            entries: (0..count).map(entry).collect(),
        })?;
        Ok(self.0.sync()?)
    }
}

struct Redb(redb::Database);

impl Log for Redb {
    fn commit(&mut self, first: u64, count: u64) -> Result<(), Failure> {
        let writing = self.0.begin_write()?;
        {
            let mut table = writing.open_table(TABLE)?;
            for index in first..first + count {
                table.insert(index, [7; COMMAND_BYTES].as_slice())?;
            }
        }
        Ok(writing.commit()?)
    }
}

struct Fjall(Database, Keyspace);

impl Fjall {
    fn open(folder: &Path) -> Result<Fjall, Failure> {
        let database = Database::builder(folder.join("fjall")).open()?;
        let log = database.keyspace("log", KeyspaceCreateOptions::default)?;
        Ok(Fjall(database, log))
    }
}

impl Log for Fjall {
    fn commit(&mut self, first: u64, count: u64) -> Result<(), Failure> {
        let mut batch = self.0.batch();
        for index in first..first + count {
            batch.insert(&self.1, index.to_be_bytes(), [7; COMMAND_BYTES]);
        }
        batch.commit()?;
        Ok(self.0.persist(PersistMode::SyncData)?)
    }
}

struct RaftEngine(Engine);

impl RaftEngine {
    fn open(folder: &Path) -> Result<RaftEngine, Failure> {
        let dir = folder.join("raft-engine").display().to_string();
        Ok(RaftEngine(Engine::open(Config { dir, ..Config::default() })?))
    }
}

impl Log for RaftEngine {
    fn commit(&mut self, first: u64, count: u64) -> Result<(), Failure> {
        let mut batch = LogBatch::default();
        for index in first..first + count {
            batch.put(1, index.to_be_bytes().to_vec(), vec![7; COMMAND_BYTES])?;
        }
        self.0.write(&mut batch, true)?;
        Ok(())
    }
}

/// Median time of a commit of `group` entries, of 200.
fn median(log: &mut dyn Log, next: &mut u64, group: u64) -> Result<Duration, Failure> {
    let mut times = Vec::new();
    for _ in 0..200 {
        let began = Instant::now();
        log.commit(*next, group)?;
        times.push(began.elapsed());
        *next += group;
    }
    times.sort_unstable();
    Ok(times[100])
}

/// How long it takes until a log of a million entries is found again.
fn recovery(folder: &Path) -> Result<[(&'static str, Duration); 4], Failure> {
    let mut ours = Ours::open(folder)?.0;
    let mut redb = Redb(redb::Database::create(folder.join("redb"))?);
    let mut fjall = Fjall::open(folder)?;
    let mut engine = RaftEngine::open(folder)?;
    let logs: [&mut dyn Log; 4] = [&mut ours, &mut redb, &mut fjall, &mut engine];
    for log in logs {
        for first in (1..=RECOVERED).step_by(10_000) {
            log.commit(first, 10_000)?;
        }
    }
    drop((ours, redb, fjall, engine));
    let timed = |read: &dyn Fn() -> Result<usize, Failure>| -> Result<Duration, Failure> {
        let began = Instant::now();
        assert_eq!(read()?, RECOVERED as usize);
        Ok(began.elapsed())
    };
    Ok([
        ("ours", timed(&|| Ok(Ours::open(folder)?.1))?),
        ("redb", {
            timed(&|| {
                let database = redb::Database::open(folder.join("redb"))?;
                let reading = database.begin_read()?;
                let table = reading.open_table(TABLE)?;
                Ok(table.iter()?.map(|row| row.map_or(0, |(_, v)| v.value().len().min(1))).sum())
            })?
        }),
        ("fjall", timed(&|| Ok(Fjall::open(folder)?.1.iter().filter(|_| true).count()))?),
        ("raft-engine", {
            timed(&|| {
                let mut count = 0;
                let engine = RaftEngine::open(folder)?.0;
                engine.scan_raw_messages(1, None, None, false, |_, _| {
                    count += 1;
                    true
                })?;
                Ok(count)
            })?
        }),
    ])
}

fn main() -> Result<(), Failure> {
    let folder = tempfile::tempdir_in(".")?;
    println!("median until it would survive a crash, and times that of a plain file");
    println!("{:<12} {:>16} {:>16} {:>16}", "entries", GROUPS[0], GROUPS[1], GROUPS[2]);
    let mut plain = Plain::open(folder.path())?;
    let mut ours = Ours::open(folder.path())?.0;
    let mut redb = Redb(redb::Database::create(folder.path().join("redb"))?);
    let mut fjall = Fjall::open(folder.path())?;
    let mut engine = RaftEngine::open(folder.path())?;
    let logs: [(&str, &mut dyn Log); 5] = [
        ("plain file", &mut plain),
        ("ours", &mut ours),
        ("redb", &mut redb),
        ("fjall", &mut fjall),
        ("raft-engine", &mut engine),
    ];
    let mut least = [Duration::ZERO; 3];
    for (name, log) in logs {
        print!("{name:<12}");
        let mut next = 1;
        for (place, group) in GROUPS.into_iter().enumerate() {
            let took = median(log, &mut next, group)?;
            if name == "plain file" {
                least[place] = took;
            }
            let times = took.as_secs_f64() / least[place].as_secs_f64();
            print!(" {:>8} us {times:>4.1}", took.as_micros());
        }
        println!();
    }
    println!("\nuntil {RECOVERED} entries are found again");
    for (name, took) in recovery(tempfile::tempdir_in(".")?.path())? {
        println!("{name:<12} {:>8} ms", took.as_millis());
    }
    Ok(())
}
