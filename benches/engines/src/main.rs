//! What `redb` and `fjall` would cost one member, besides its log. It prints a table for
//! docs/research/speed.md.
//!
//! The log makes writes durable, so a database syncs only as often as a snapshot would be saved.

use std::error::Error;
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use fjall::{KeyspaceCreateOptions, KvSeparationOptions, PersistMode};
use redb::{Durability, ReadableDatabase, ReadableTable, TableDefinition};

type Outcome<T> = Result<T, Box<dyn Error>>;
type Batch = Vec<(Vec<u8>, Vec<u8>)>;

/// The number of keys, and the size of their values.
const LOADS: [(u64, usize); 3] = [(1_000_000, 256), (200_000, 4_096), (5_000, 100_000)];
const BATCH_PUTS: u64 = 50;
const SYNC_BYTES: usize = 16 << 20;
const CACHE_BYTES: usize = 16 << 20;
const TABLE: TableDefinition<&[u8], &[u8]> = TableDefinition::new("keys");

enum Engine {
    Redb(redb::Database),
    Fjall(fjall::Database, fjall::Keyspace),
}

impl Engine {
    fn open(name: &str, folder: &Path) -> Outcome<Engine> {
        if name == "redb" {
            let path = folder.join("db");
            return Ok(Engine::Redb(
                redb::Builder::new().set_cache_size(CACHE_BYTES).create(path)?,
            ));
        }
        let builder = fjall::Database::builder(folder).cache_size(CACHE_BYTES as u64);
        let database = builder.manual_journal_persist(true).open()?;
        let separation = Some(KvSeparationOptions::default());
        let options = || KeyspaceCreateOptions::default().with_kv_separation(separation);
        let keys = database.keyspace("keys", options)?;
        Ok(Engine::Fjall(database, keys))
    }

    fn write(&self, puts: Batch, syncs: bool) -> Outcome<()> {
        match self {
            Engine::Redb(database) => {
                let mut txn = database.begin_write()?;
                txn.set_durability(if syncs { Durability::Immediate } else { Durability::None })?;
                // Otherwise a start after a kill walks the whole file.
                txn.set_quick_repair(syncs);
                let mut table = txn.open_table(TABLE)?;
                for (key, value) in &puts {
                    table.insert(&**key, &**value)?;
                }
                drop(table);
                Ok(txn.commit()?)
            }
            Engine::Fjall(database, keys) => {
                let mut batch = database.batch().durability(syncs.then_some(PersistMode::SyncData));
                puts.into_iter().for_each(|(key, value)| batch.insert(keys, key, value));
                Ok(batch.commit()?)
            }
        }
    }

    fn has(&self, key: &[u8]) -> Outcome<bool> {
        Ok(match self {
            Engine::Redb(database) => database.begin_read()?.open_table(TABLE)?.get(key)?.is_some(),
            Engine::Fjall(_, keys) => keys.get(key)?.is_some(),
        })
    }
}

/// Keys in the order of their revisions, which is the best case for both engines.
fn key(revision: u64) -> Vec<u8> {
    format!("{revision:016}/registry/pods/default/pod").into()
}

fn noise(seed: u64, bytes: usize) -> Vec<u8> {
    let words = (0..bytes as u64 / 8).map(|at| (seed << 20 | at).wrapping_mul(0x9e3779b97f4a7c15));
    words.flat_map(u64::to_le_bytes).collect()
}

/// A number in a file of /proc/self.
fn figure(file: &str, name: &str) -> Outcome<f64> {
    let text = std::fs::read_to_string(Path::new("/proc/self").join(file))?;
    let line = text.lines().find(|line| line.starts_with(name));
    Ok(line.and_then(|line| line.split_whitespace().nth(1)).ok_or("no such figure")?.parse()?)
}

/// Fills the engine, prints two cells, and exits without closing it, as if it were killed.
fn fill(engine: &Engine, keys: u64, bytes: usize) -> Outcome<()> {
    let mut unsynced = 0;
    for first in (0..keys).step_by(BATCH_PUTS as usize) {
        let puts = (first..first + BATCH_PUTS).map(|number| (key(number), noise(number, bytes)));
        unsynced += BATCH_PUTS as usize * bytes;
        let syncs = unsynced >= SYNC_BYTES || first + BATCH_PUTS >= keys;
        engine.write(puts.collect(), syncs)?;
        unsynced *= usize::from(!syncs);
    }
    let written = figure("io", "write_bytes")? / 1e3 / keys as f64;
    let memory = figure("status", "RssAnon")? / 1e3;
    println!("{written:.2} | {memory:.0}");
    std::process::exit(0)
}

fn main() -> Outcome<()> {
    if let [name, folder, keys, bytes] = &Vec::from_iter(std::env::args().skip(1))[..] {
        return fill(&Engine::open(name, Path::new(folder))?, keys.parse()?, bytes.parse()?);
    }
    println!("| values | engine | written, kB each | own memory, MB | restart, s |");
    println!("| --- | --- | --- | --- | --- |");
    for (keys, bytes) in LOADS {
        for name in ["redb", "fjall"] {
            let folder = tempfile::tempdir()?;
            let mut child = Command::new(std::env::current_exe()?);
            child.arg(name).arg(folder.path()).args([keys.to_string(), bytes.to_string()]);
            let output = child.output()?;
            assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
            let began = Instant::now();
            let engine = Engine::open(name, folder.path())?;
            assert!(engine.has(&key(keys - 1))?, "{name} has lost a synced key");
            let (cells, took) = (String::from_utf8(output.stdout)?, began.elapsed().as_secs_f64());
            println!("| {keys} of {bytes} bytes | {name} | {} | {took:.2} |", cells.trim());
        }
    }
    Ok(())
}
