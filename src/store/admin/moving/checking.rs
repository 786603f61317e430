//! Finds what would go wrong in a migration, while the old store still serves.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use laconic_common::Failure;
use laconic_common::client::{Client, status};
use laconic_history::counts::{member_name, printable};
use laconic_mvcc::api::{
    AlarmMember, HashRequest, HashResponse, MemberInfo, StatusResponse, alarm,
};
use laconic_server::for_admin::{
    Flags, Tls, describe, listed_members, problems_of_settings, try_handshake,
};
use laconic_util::words::size;
use rustix::fs::statvfs;
use tempfile::TempDir;

use super::report::Report;
use super::{Migration, Program, initial_cluster};
use crate::calls::{Freshness, alarms, checked_snapshot, members};

/// The disk space that a new member needs besides its data: etcd's two log files, or Laconic's log
/// and reserve.
const SPARE_BYTES: u64 = 128 << 20;
/// About the time to stop a member, to start it, and to elect a leader.
const RESTART_TIME: Duration = Duration::from_secs(8);

impl Migration {
    /// Checks the running store, the settings and the disk. The check changes nothing.
    ///
    /// # Errors
    /// If the settings cannot be read, or the store does not answer.
    pub fn check(&self) -> Result<Report, Failure> {
        let (flags, warnings) = self.flags()?;
        let mut client = self.client()?;
        let mut report = Report::default();
        if self.options.target == Program::Laconic {
            warnings.iter().for_each(|warning| report.note(warning));
            self.check_settings(&flags, &client, &mut report)?;
        } else {
            check_etcds_listen_urls(&flags, &mut report);
        }
        let members = members(&mut client)?;
        check_list(&flags, &members, &mut report);
        check_alarms(&mut client, &mut report)?;
        let revision = status(&mut client)?.header.unwrap_or_default().revision;
        self.check_members(&members, revision, &mut report)?;
        if let Err(failure) = self.try_restore(&flags, &mut client, &mut report) {
            report.problem(format!("the trial restore fails: {failure}"));
        }
        Ok(report)
    }

    fn check_settings(
        &self,
        flags: &Flags,
        client: &Client,
        report: &mut Report,
    ) -> Result<(), Failure> {
        let mut problems = problems_of_settings(flags);
        // Try a TLS handshake with Laconic's settings, because etcd accepts some client
        // certificates that Laconic refuses.
        let (_, credentials) = self.access()?;
        if let Ok(Some(tls)) = Tls::for_clients(flags)
            && let Some(connector) = credentials.connector()?.filter(|_| client.url().is_tls)
            && let Err(cause) =
                try_handshake(&connector, &tls.current().acceptor, &client.url().host)
        {
            problems.push(format!("this client could not connect to Laconic: {cause}"));
        }
        if problems.is_empty() {
            report.good("Laconic accepts the settings and the certificates");
        }
        problems.iter().for_each(|problem| report.problem(problem));
        Ok(())
    }

    /// Checks that all members have the same keys at `revision`, because one member's snapshot
    /// replaces the data of all.
    fn check_members(
        &self,
        members: &[MemberInfo],
        revision: i64,
        report: &mut Report,
    ) -> Result<(), Failure> {
        let (_, credentials) = self.access()?;
        let before = report.problems();
        // Hashes are comparable only after the same compaction, and in the same version.
        let mut hashes = BTreeMap::<_, BTreeMap<u32, Vec<String>>>::new();
        for member in members {
            let name = member_name(&member.name, member.id);
            let Some(url) = member.client_urls.first().filter(|_| !member.is_learner) else {
                report.problem(format!("{name} is a learner, or has never started: remove it"));
                continue;
            };
            match Client::new(url, &credentials, self.options.startup_timeout)
                .and_then(|mut client| hash_at(&mut client, member, revision))
            {
                Ok((version, HashResponse { hash, compact_revision, .. })) => {
                    let comparable = hashes.entry((version, compact_revision)).or_default();
                    comparable.entry(hash).or_default().push(name);
                }
                Err(failure) => report.problem(format!("{name} does not answer: {failure}")),
            }
        }
        for groups in hashes.values().filter(|groups| groups.len() > 1) {
            let groups = Vec::from_iter(groups.values().map(|names| names.join(" and ")));
            let groups = groups.join(" differs from ");
            report.problem(format!("at revision {revision}, {groups}: replace the odd member"));
        }
        if hashes.len() > 1 {
            report
                .note("the members have different versions, or compact now: not all were compared");
        } else if report.problems() == before {
            report.good("every member answers, and has the same keys");
        }
        Ok(())
    }

    /// Takes a snapshot, and restores it on the disk of the data directory.
    fn try_restore(
        &self,
        flags: &Flags,
        client: &mut Client,
        report: &mut Report,
    ) -> Result<(), Failure> {
        let directory =
            std::path::absolute(flags.directory()).unwrap_or_else(|_| flags.directory());
        let disk = directory.ancestors().find(|path| path.is_dir()).unwrap_or(Path::new("/"));
        let failed = |error: std::io::Error| Failure::environment(disk.display(), error);
        let room = statvfs(disk).map_err(|error| failed(error.into()))?;
        // The trial must not fill the disk of a store that serves.
        let estimate = status(client)?.db_size.unsigned_abs();
        if !check_space(disk, room.f_bavail * room.f_frsize, estimate, report) {
            return Ok(());
        }
        let trial = TempDir::with_prefix_in("move-trial-", disk).map_err(failed)?;
        let began = Instant::now();
        let (file, state) = checked_snapshot(client, trial.path(), Freshness::Current)?;
        let saving = began.elapsed();
        self.restore_state(file.path(), &trial.path().join("data"))?;
        report.good(format!("a trial restore has {}", describe(&state)));

        let bytes = match self.options.target {
            Program::Laconic => state.size(),
            Program::Etcd => file.as_file().metadata().map_err(failed)?.len(),
        };
        check_quota(bytes, flags.quota(), report);
        // Verifying the old and the new store takes about four times as long as saving a snapshot,
        // because each comparison reads two snapshots.
        let pause = began.elapsed() + 4 * saving + RESTART_TIME;
        report.good(format!("clients will be refused for about {} s", pause.as_secs()));
        Ok(())
    }
}

/// The version of `member`, and the hash of its keys at `revision`.
fn hash_at(
    client: &mut Client,
    member: &MemberInfo,
    revision: i64,
) -> Result<(String, HashResponse), Failure> {
    let StatusResponse { header, version, .. } = status(client)?;
    if header.unwrap_or_default().member_id != member.id {
        let cause = "another member answers there: correct --advertise-client-urls";
        return Err(Failure::input(client.url(), cause));
    }
    alarms(client)?;
    let hash = client.call("Maintenance/HashKV", &HashRequest { revision });
    // Fall back on the current revision, because a store that has compacted its latest revision may
    // refuse a request for it by number.
    let hash = hash.or_else(|_| client.call("Maintenance/HashKV", &HashRequest::default()))?;
    Ok((version, hash))
}

fn check_etcds_listen_urls(flags: &Flags, report: &mut Report) {
    for url in flags.listen_client_urls.iter().chain(&flags.listen_peer_urls) {
        if url.host != "localhost" && url.host.parse::<IpAddr>().is_err() {
            report.problem(format!("etcd cannot listen on the name in {url}: use its IP address"));
        }
    }
}

/// Checks that `--initial-cluster` lists the current members, because the new cluster is founded
/// from that flag.
fn check_list(flags: &Flags, members: &[MemberInfo], report: &mut Report) {
    let listed = match listed_members(flags) {
        Ok(listed) => Vec::from_iter(listed.current().map(|(_, member)| member.clone())),
        Err(failure) => return report.problem(failure),
    };
    let today = initial_cluster(members);
    if initial_cluster(&listed) != today {
        let today = printable_list(&today);
        report.problem(format!("--initial-cluster differs from today's members: {today}"));
    }
    let names = BTreeSet::from_iter(members.iter().map(|member| &member.name));
    if names.len() < members.len() {
        report.problem("two members have the same name: rename one");
    }
}

fn printable_list(list: &str) -> String {
    Vec::from_iter(list.split(',').map(|item| printable(item.as_bytes()))).join(",")
}

fn check_alarms(client: &mut Client, report: &mut Report) -> Result<(), Failure> {
    for active in alarms(client)? {
        if active == AlarmMember::CLOSED_FOR_MIGRATION {
            report.note("the store is closed already");
        } else if active.alarm == alarm::NO_SPACE {
            report.note("the alarm NOSPACE is active; the new store starts without it");
        } else {
            report.problem("the alarm CORRUPT is active: replace the odd member first");
        }
    }
    Ok(())
}

/// Checks the free space. A migration keeps the old data, and adds the snapshot, the new data, and
/// a snapshot to compare.
fn check_space(disk: &Path, free: u64, store: u64, report: &mut Report) -> bool {
    let needed = 3 * store + SPARE_BYTES;
    let line = format!("{} has {} free, and needs {}", disk.display(), size(free), size(needed));
    if free < needed {
        report.problem(format!("{line}: make room, or compact and defragment the store"));
    } else {
        report.good(line);
    }
    free >= needed
}

fn check_quota(bytes: u64, quota: u64, report: &mut Report) {
    let line = format!("the store will take {} of a quota of {}", size(bytes), size(quota));
    if bytes >= quota {
        report.problem(format!("{line}: compact it, or raise --quota-backend-bytes"));
    } else if bytes > quota / 10 * 8 {
        report.note(line);
    } else if quota == u64::MAX {
        report.good(format!("the store will take {}, without a quota", size(bytes)));
    } else {
        report.good(line);
    }
}
