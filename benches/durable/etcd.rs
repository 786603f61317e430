//! A cluster of etcd on the same disks, asked over HTTP.

use std::error::Error;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use crate::usage::{self, Usage};

const ETCD: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/target/tools/etcd-3.7/etcd");

/// etcd's counters of log syncs and database syncs.
const SYNCS: [&str; 2] = [
    "etcd_disk_wal_fsync_duration_seconds_count",
    "etcd_disk_backend_commit_duration_seconds_count",
];

struct Member {
    child: Child,
    port: u16,
}

impl Drop for Member {
    fn drop(&mut self) {
        // It may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Puts with 1 and 64 in flight, and prints what they cost.
pub fn measure(folder: &Path, scale: u64) -> Result<(), Box<dyn Error>> {
    if !Path::new(ETCD).exists() {
        println!("etcd is not here; `tests/serve/run install` builds it");
        return Ok(());
    }
    let free = || -> Result<u16, Box<dyn Error>> {
        Ok(TcpListener::bind("127.0.0.1:0")?.local_addr()?.port())
    };
    let ports: Vec<(u16, u16)> =
        (0..3).map(|_| Ok((free()?, free()?))).collect::<Result<_, Box<dyn Error>>>()?;
    let url = |port: u16| format!("http://127.0.0.1:{port}");
    let all: Vec<String> =
        ports.iter().enumerate().map(|(rank, one)| format!("m{rank}={}", url(one.0))).collect();
    let mut members = Vec::new();
    for (rank, (peer, client)) in ports.iter().enumerate() {
        let child = Command::new(ETCD)
            .args(["--name", &format!("m{rank}"), "--initial-cluster", &all.join(",")])
            .args(["--listen-peer-urls", &url(*peer), "--initial-advertise-peer-urls", &url(*peer)])
            .args(["--listen-client-urls", &url(*client), "--advertise-client-urls", &url(*client)])
            .arg("--data-dir")
            .arg(folder.join(format!("m{rank}")))
            .stderr(Stdio::null())
            .stdout(Stdio::null())
            .spawn()?;
        members.push(Member { child, port: *client });
    }
    // The cluster is ready when the first put succeeds.
    let begun_at = Instant::now();
    while put(members[0].port, 0, 1).is_err() {
        if begun_at.elapsed() > Duration::from_secs(30) {
            return Err("etcd does not serve".into());
        }
        thread::sleep(Duration::from_millis(100));
    }
    let usage = || Usage::read(folder, members.iter().map(|one| one.port), &SYNCS);
    for (in_flight, puts) in [(1, 2_000 / scale), (64, 20_000 / scale)] {
        let (before, begun_at, next) = (usage()?, Instant::now(), AtomicU64::new(0));
        let port = members[0].port;
        let client = || -> Result<(), String> {
            while next.load(Ordering::Relaxed) < puts {
                let first = next.fetch_add(20, Ordering::Relaxed);
                put(port, first, 20.min(puts.saturating_sub(first))).map_err(|e| e.to_string())?;
            }
            Ok(())
        };
        thread::scope(|scope| {
            let clients: Vec<_> = (0..in_flight).map(|_| scope.spawn(client)).collect();
            clients
                .into_iter()
                .try_for_each(|one| one.join().map_err(|_| "a client has panicked")?)
        })?;
        usage::print("etcd", in_flight, puts, begun_at.elapsed(), usage()?.since(&before));
    }
    Ok(())
}

/// Puts `count` keys in sequence over one connection.
fn put(port: u16, first: u64, count: u64) -> Result<(), Box<dyn Error>> {
    let mut stream = BufReader::new(TcpStream::connect(("127.0.0.1", port))?);
    stream.get_ref().set_nodelay(true)?;
    for number in first..first + count {
        // Eight digits and 32 are the base64 of 6 and 24 bytes.
        let body = format!(r#"{{"key":"{number:08}","value":"{number:032}"}}"#);
        let length = body.len();
        let head = "POST /v3/kv/put HTTP/1.1\r\nHost: localhost\r\nContent-Length:";
        stream.get_mut().write_all(format!("{head} {length}\r\n\r\n{body}").as_bytes())?;
        let (mut line, mut length) = (String::new(), 0);
        stream.read_line(&mut line)?;
        if !line.starts_with("HTTP/1.1 200") {
            return Err(format!("etcd answers {line:?}").into());
        }
        while line != "\r\n" {
            line.clear();
            stream.read_line(&mut line)?;
            let named = line.to_ascii_lowercase();
            if let Some(value) = named.strip_prefix("content-length:") {
                length = value.trim().parse()?;
            }
        }
        stream.read_exact(&mut vec![0; length])?;
    }
    Ok(())
}
