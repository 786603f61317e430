//! Finds what is wrong with a member's settings, without touching a port or its directory.

use std::path::Path;
use std::sync::Arc;

use laconic_common::Failure;
use laconic_history::{time_of_day, unix_now};
use laconic_raft::Micros;
use rustix::fs::{Access, access};

use super::{data_directory, etcd_data, founding, marker, restore};
use crate::connections::listen;
use crate::driver::compactor::Retention;
use crate::flags::Flags;
use crate::security::auth::Tokens;
use crate::security::tls::{self, Tls};
use crate::telemetry::logging;

/// A line for each setting that would stop a member, or keep the others from reaching it.
pub fn problems(flags: &Flags) -> Vec<String> {
    let mut found = Vec::new();
    found.extend(flags.settings().err());
    found.extend(Retention::of(flags).err());
    found.extend(Tokens::of(flags).err());
    found.extend(restore::check_flags(flags).err());
    match Tls::for_clients(flags) {
        Ok(tls) => found.extend(client_problems(flags, tls)),
        Err(failure) => found.push(failure),
    }
    match Tls::for_peers(flags) {
        Ok(tls) => found.extend(peer_problems(flags, tls)),
        Err(failure) => found.push(failure),
    }
    let mut lines = Vec::from_iter(found.iter().map(Failure::to_string));
    // The TLS settings for clients and for peers may use the same files, so remove duplicate
    // problems.
    lines.sort();
    lines.dedup();
    lines
}

/// The problems that would stop a member with the user and the files of this process.
pub fn file_problems(flags: &Flags) -> Vec<Failure> {
    let mut found = Vec::from_iter(restore::check_file(flags).err());
    for file in logging::files(flags) {
        let place = if file.exists() { file.to_owned() } else { file.with_file_name(".") };
        found.extend(check_writable("--log-outputs", &place));
    }
    let directory = flags.directory();
    let nearest = directory.ancestors().find(|path| path.exists()).unwrap_or(Path::new("."));
    if !nearest.is_dir() {
        found.push(Failure::input("--data-dir", format!("{} is no directory", nearest.display())));
        return found;
    }
    // A supervisor may make the directory, so only one that exists must be writable.
    if directory.exists() {
        found.extend(check_writable("--data-dir", &directory));
    }
    found.extend(data_directory::check_path(&directory).err());
    if !data_directory::has_store(&directory) {
        found.extend(etcd_data::check_first_start(flags).err());
        found.extend(marker::check_first_start(flags).err());
        found.extend(founding::listed_members(flags).err());
    }
    found
}

fn check_writable(flag: &str, path: &Path) -> Option<Failure> {
    let error = access(path, Access::WRITE_OK).err()?;
    Some(Failure::input(flag, format!("cannot write to {}: {error}", path.display())))
}

fn client_problems(flags: &Flags, tls: Option<Arc<Tls>>) -> Vec<Failure> {
    let mut found = Vec::from_iter(tls.iter().flat_map(|tls| expired_certificates(tls)));
    for (flag, urls) in [
        ("--listen-client-urls", &flags.listen_client_urls),
        ("--listen-client-http-urls", &flags.listen_client_http_urls),
        ("--listen-metrics-urls", &flags.listen_metrics_urls),
    ] {
        let refused = |url| listen::allowed_address(flag, url, tls.is_some(), flags).err();
        found.extend(urls.iter().filter_map(refused));
    }
    found
}

fn peer_problems(flags: &Flags, tls: Option<Arc<Tls>>) -> Vec<Failure> {
    let flag = "--listen-peer-urls";
    let refused = |url| listen::allowed_address(flag, url, tls.is_some(), flags).err();
    let mut found = Vec::from_iter(flags.listen_peer_urls.iter().filter_map(refused));
    let Some(tls) = tls else { return found };
    found.extend(expired_certificates(&tls));
    // Try a handshake with this member's own settings. The other members trust the same
    // authorities, so they would refuse the same certificates.
    let own = tls.current();
    for url in flags.initial_advertise_peer_urls.iter().filter(|url| url.is_tls) {
        if let Err(cause) = tls::try_handshake(&own.connector, &own.acceptor, &url.host) {
            let cause = format!("the other members would refuse it for {url}: {cause}");
            found.push(Failure::input("--peer-cert-file", cause));
        }
    }
    found
}

fn expired_certificates(tls: &Tls) -> Vec<Failure> {
    let ends =
        tls.current().validity_periods.into_iter().map(|(file, validity)| (file, validity.until));
    let ends = ends.map(|(file, until)| (file, Micros::from_seconds(until)));
    let past = ends.filter(|(_, end)| *end < unix_now());
    past.map(|(file, end)| Failure::input(file, format!("expired at {}", time_of_day(end))))
        .collect()
}
