//! Bytes written and syncs, as reported by the system and the programs.

use std::error::Error;
use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

use rustix::fs::{major, minor};

/// The unit of the kernel's disk statistics.
const SECTOR_BYTES: f64 = 512.0;

/// The totals so far.
#[derive(Clone, Copy)]
pub struct Usage {
    syncs: f64,
    bytes: f64,
}

impl Usage {
    /// Reads the bytes that any process has written to the disk of `folder`, and the cluster's
    /// syncs: the sum of `counters` in the metrics at `ports`.
    ///
    /// `/proc/ID/io` is of no use here. It counts whole cached pages, which can be as large as 2
    /// MiB.
    pub fn read(
        folder: &Path,
        ports: impl Iterator<Item = u16>,
        counters: &[&str],
    ) -> Result<Usage, Box<dyn Error>> {
        let value = |line: &str| -> Option<f64> {
            let (name, value) = line.rsplit_once(' ')?;
            counters.contains(&name.split('{').next()?).then(|| value.parse().ok())?
        };
        let mut syncs = 0.0;
        for port in ports {
            syncs += get(port, "/metrics")?.lines().filter_map(value).sum::<f64>();
        }
        let disk = fs::metadata(folder)?.dev();
        let disk = format!("/sys/dev/block/{}:{}/stat", major(disk), minor(disk));
        let sectors = fs::read_to_string(&disk).ok();
        let sectors = sectors.as_ref().and_then(|stat| stat.split_whitespace().nth(6));
        let bytes = sectors.map_or(Ok(f64::NAN), |count| count.parse::<f64>())? * SECTOR_BYTES;
        Ok(Usage { syncs, bytes })
    }

    /// The increase since `before`.
    pub fn since(self, before: &Usage) -> Usage {
        Usage { syncs: self.syncs - before.syncs, bytes: self.bytes - before.bytes }
    }
}

/// Prints the cost of `puts` puts.
pub fn print(program: &str, in_flight: u64, puts: u64, took: Duration, usage: Usage) {
    let (count, seconds) = (puts as f64, took.as_secs_f64());
    println!(
        "{program:<10}{in_flight:>10}{:>12.0}{:>14.3}{:>16.0}",
        count / seconds,
        usage.syncs / count,
        usage.bytes / count,
    );
}

fn get(port: u16, path: &str) -> Result<String, Box<dyn Error>> {
    let mut stream = TcpStream::connect(("127.0.0.1", port))?;
    write!(stream, "GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")?;
    let mut page = String::new();
    stream.read_to_string(&mut page)?;
    Ok(page)
}
