//! The steps of a migration (`laconic move`) between etcd and Laconic (rule R77).
//! `deploy/laconic-move` takes them in order.
//!
//! An alarm *closes* the old store, so that its last snapshot has every write. The snapshot has the
//! alarm too, so the new store starts closed. Until the new store is opened, the migration can be
//! undone.
//!
//! - `checking` finds what would go wrong, before anything stops.
//! - `comparing` finds the differences between two states.
//! - `etcd_log` finds what a stopped member of etcd has changed at the last moment.
//! - `report` collects their findings.

mod checking;
mod comparing;
mod etcd_log;
mod report;

use std::path::Path;
use std::time::Duration;

use laconic_common::Failure;
use laconic_common::client::{Client, Credentials, status};
use laconic_common::unpacking::unpack;
use laconic_mvcc::api::{AlarmMember, AlarmRequest, AlarmResponse, MemberInfo, alarm_action};
use laconic_mvcc::disk::names::ETCD_DATA;
use laconic_mvcc::state::{Auth, State};
use laconic_server::for_admin::{
    Environment, Flags, Invocation, describe, environment, merged_variables, read_flags,
    restore_only, snapshot_contents, stopped_state, variables_of,
};

use crate::calls::{Freshness, alarms, checked_snapshot, directory_of, members};
pub use laconic_server::for_admin::{Program, move_member_files};
pub use report::Report;

/// Where the settings come from, and how to reach the store.
#[derive(Debug)]
pub struct Options {
    /// The program to which the store moves.
    pub target: Program,
    /// The process of the member whose settings are used. Without one, this process's `ETCD_*`
    /// variables are used.
    pub pid: Option<u32>,
    /// Flags of `laconic serve`, which override those settings.
    pub flags: Vec<String>,
    /// The endpoints to call. Without any, the client URL in the settings is used.
    pub endpoints: Vec<String>,
    /// Whether to call the member with the first name, in place of the endpoints. Each member of
    /// etcd 3.4 hashes passwords with its own salt, so their snapshots differ.
    pub calls_first_member: bool,
    /// The credentials for the store. Without certificates, those in the settings are used.
    pub credentials: Credentials,
    /// How long to wait for a store that is starting.
    pub startup_timeout: Duration,
}

/// A migration between etcd and Laconic, seen from one member's machine.
pub struct Migration {
    options: Options,
    variables: Environment,
}

impl Migration {
    /// Reads the settings. The steps write snapshots, so the caller should set a private umask.
    ///
    /// # Errors
    /// If the settings are invalid, or if the member with that PID does not answer.
    pub fn new(options: Options) -> Result<Migration, Failure> {
        let variables = match options.pid {
            Some(pid) => variables_of(pid, options.target)?,
            None => environment(),
        };
        let mut moving = Migration { options, variables };
        if moving.options.pid.is_some() {
            moving.refresh_initial_cluster()?;
        }
        if moving.options.calls_first_member {
            moving.options.endpoints = vec![moving.first_members_url()?];
        }
        Ok(moving)
    }

    fn first_members_url(&self) -> Result<String, Failure> {
        let members = members(&mut self.client()?)?;
        let first = members.into_iter().min_by(|one, other| one.name.cmp(&other.name));
        let url = first.and_then(|member| member.client_urls.into_iter().next());
        url.ok_or_else(|| Failure::input("--first", "that member has never started"))
    }

    /// Replaces `--initial-cluster` by the current members. A member ignores that flag after its
    /// first start, so it is often outdated.
    fn refresh_initial_cluster(&mut self) -> Result<(), Failure> {
        let (flags, _) = self.flags()?;
        let mut client = self.client()?;
        if status(&mut client)?.is_learner {
            return Err(Failure::input(&flags.name, "is a learner: promote it, or remove it"));
        }
        let members = members(&mut client)?;
        let Some(own) = members.iter().find(|member| member.name == flags.name) else {
            return Err(Failure::input(&flags.name, "is no member of the cluster that answers"));
        };
        for (name, value) in [
            ("ETCD_INITIAL_CLUSTER", initial_cluster(&members)),
            ("ETCD_INITIAL_ADVERTISE_PEER_URLS", own.peer_urls.join(",")),
            ("ETCD_ADVERTISE_CLIENT_URLS", own.client_urls.join(",")),
            ("ETCD_NAME", own.name.clone()),
        ] {
            self.variables.insert(name.into(), value);
        }
        Ok(())
    }

    /// The settings, and the warnings about them.
    fn flags(&self) -> Result<(Flags, Vec<String>), Failure> {
        match read_flags(&self.options.flags, &self.variables)? {
            Invocation::Serve { flags, warnings } => Ok((*flags, warnings)),
            Invocation::Print(_) => Err(Failure::input("--", "must be followed by settings")),
        }
    }

    /// The endpoints and the credentials that were given, or else the member's own.
    fn access(&self) -> Result<(Vec<String>, Credentials), Failure> {
        let (flags, _) = self.flags()?;
        let mut endpoints = self.options.endpoints.clone();
        if endpoints.is_empty() {
            let own = flags.advertise_client_urls.iter().chain(&flags.listen_client_urls);
            endpoints.extend(own.take(1).map(ToString::to_string));
        }
        let mut credentials = self.options.credentials.clone();
        if credentials.identity.is_none() && flags.trusted_ca_file.is_some() {
            credentials.identity = flags.cert_file.zip(flags.key_file);
        }
        credentials.ca_file = credentials.ca_file.or(flags.trusted_ca_file);
        Ok((endpoints, credentials))
    }

    /// A client of each endpoint. There is at least one.
    ///
    /// # Errors
    /// If the settings, an endpoint or a file is invalid.
    pub fn clients(&self) -> Result<Vec<Client>, Failure> {
        let (endpoints, credentials) = self.access()?;
        endpoints
            .iter()
            .map(|it| Client::new(it, &credentials, self.options.startup_timeout))
            .collect()
    }

    fn client(&self) -> Result<Client, Failure> {
        Ok(self.clients()?.swap_remove(0))
    }

    /// The settings as a file of variables, which systemd and a shell read alike.
    pub fn settings(&self) -> String {
        let own = self.variables.iter().filter(|(name, _)| name.starts_with("ETCD_"));
        own.map(|(name, value)| format!("{name}={}\n", shell_quote(value))).collect()
    }

    /// Takes the flags, a configuration file, and the defaults that name the member into the
    /// settings.
    ///
    /// # Errors
    /// If they are invalid.
    pub fn merge_settings(&mut self) -> Result<(), Failure> {
        let (flags, _) = self.flags()?;
        let base = std::env::current_dir().map_err(|error| Failure::environment(".", error))?;
        self.variables =
            merged_variables(&self.options.flags, &self.variables, &base, self.options.target)?;
        let urls =
            Vec::from_iter(flags.initial_advertise_peer_urls.iter().map(ToString::to_string));
        self.variables.insert("ETCD_INITIAL_ADVERTISE_PEER_URLS".into(), urls.join(","));
        self.variables.insert("ETCD_NAME".into(), flags.name);
        Ok(())
    }

    /// The revision that the member has. The call needs no quorum.
    ///
    /// # Errors
    /// If the member does not answer.
    pub fn revision(&self) -> Result<i64, Failure> {
        Ok(status(&mut self.client()?)?.header.unwrap_or_default().revision)
    }

    /// Whether the store is closed to clients.
    ///
    /// # Errors
    /// If the store does not answer.
    pub fn is_closed(&self) -> Result<bool, Failure> {
        Ok(alarms(&mut self.client()?)?.contains(&AlarmMember::CLOSED_FOR_MIGRATION))
    }

    /// Raises or clears the alarm `CLOSED`.
    ///
    /// # Errors
    /// If the store does not answer. The change may still have happened.
    pub fn set_closed(&self, is_closed: bool) -> Result<(), Failure> {
        let AlarmMember { member_id, alarm } = AlarmMember::CLOSED_FOR_MIGRATION;
        let action = if is_closed { alarm_action::ACTIVATE } else { alarm_action::DEACTIVATE };
        let request = AlarmRequest { action, member_id, alarm };
        self.client()?.call("Maintenance/Alarm", &request).map(|_: AlarmResponse| ())
    }

    /// Saves the last snapshot of the closed store as the new file `path`, and describes it.
    ///
    /// # Errors
    /// If the store is open, or the snapshot is not whole. There is no file then.
    pub fn save(&self, path: &Path) -> Result<String, Failure> {
        let mut client = self.client()?;
        let (file, state) = checked_snapshot(&mut client, &directory_of(path), Freshness::Current)?;
        if !state.alarms.is_closed() {
            let cause = "its snapshot is that of an open store, so later writes would be lost: run \
                         `laconic move close` first, and upgrade an earlier version of Laconic";
            return Err(Failure::input(client.url(), cause));
        }
        let kept = file.as_file().sync_all().and_then(|()| Ok(file.persist_noclobber(path)?));
        kept.map_err(|error| Failure::environment(path.display(), error))?;
        Ok(describe(&state))
    }

    /// Restores the snapshot at `path` into the empty `directory`, and describes it.
    ///
    /// # Errors
    /// If the snapshot or the settings are invalid, or the disk fails.
    pub fn restore(&self, path: &Path, directory: &Path) -> Result<String, Failure> {
        self.restore_state(path, directory).map(|state| describe(&state))
    }

    fn restore_state(&self, path: &Path, directory: &Path) -> Result<State, Failure> {
        let (mut flags, _) = self.flags()?;
        flags.restore = Some(path.to_owned());
        flags.data_dir = Some(directory.to_owned());
        restore_only(&flags)
    }

    /// Compares the member at each endpoint with the snapshot at `path`.
    ///
    /// # Errors
    /// If the snapshot is invalid, or a member does not answer.
    pub fn verify(&self, path: &Path) -> Result<Report, Failure> {
        let directory = directory_of(path);
        let saved = snapshot_contents(path, unpack(path, &directory)?)?;
        let mut report = Report::default();
        for mut client in self.clients()? {
            let (_, running) = checked_snapshot(&mut client, &directory, Freshness::Current)?;
            comparing::compare(&client.url().to_string(), &saved, &running, &mut report);
        }
        Ok(report)
    }
}

/// Compares the users and roles of a stopped member with the snapshot at `path`. A closed store
/// still changes those, so only now are they final. `directory` is the member's data directory, and
/// `wal_dir` is etcd's flag.
///
/// # Errors
/// If the snapshot or the directory cannot be read.
pub fn compare_stopped(
    path: &Path,
    directory: &Path,
    wal_dir: Option<&Path>,
) -> Result<Report, Failure> {
    let saved = snapshot_contents(path, unpack(path, &directory_of(path))?)?;
    let name = directory.display().to_string();
    if !directory.is_dir() {
        return Err(Failure::input(name, "is no directory"));
    }
    let last = if directory.join(ETCD_DATA).is_dir() {
        let default = directory.join(ETCD_DATA).join("wal");
        etcds_last_users(&saved.auth, wal_dir.unwrap_or(&default))?
    } else {
        let state = stopped_state(directory)?;
        state.alarms.is_closed().then(|| Auth::clone(&state.auth))
    };
    let mut report = Report::default();
    match last {
        Some(last) => comparing::compare_users(&name, &saved.auth, &last, &mut report),
        None => report.problem(format!("{name}: the store was open when this member stopped")),
    }
    Ok(report)
}

/// The `saved` users and roles, after the changes in the `log` of a closed etcd; `None` if that
/// store was open. The snapshot may have the first of those changes already. Repeating them can
/// only show a difference where there is none, and the next migration then succeeds.
fn etcds_last_users(saved: &Auth, log: &Path) -> Result<Option<Auth>, Failure> {
    let read = etcd_log::changes_while_closed(log);
    let Some(changes) = read.map_err(|error| Failure::environment(log.display(), error))? else {
        return Ok(None);
    };
    let mut auth = saved.clone();
    for change in changes {
        // Errors are ignored, because etcd has refused an invalid change too.
        let _ = auth.change(change);
    }
    Ok(Some(auth))
}

fn shell_quote(value: &str) -> String {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "/:.,=_-@%+".contains(letter);
    if value.chars().all(is_plain) {
        return value.to_owned();
    }
    let mut text = String::from('"');
    for letter in value.chars() {
        if "\"\\$`".contains(letter) {
            text.push('\\');
        }
        text.push(letter);
    }
    text + "\""
}

/// The value of `--initial-cluster` for these `members`.
fn initial_cluster(members: &[MemberInfo]) -> String {
    let mut pairs = Vec::new();
    for member in members {
        pairs.extend(member.peer_urls.iter().map(|url| format!("{}={url}", member.name)));
    }
    pairs.sort();
    pairs.join(",")
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_value_stays_text_in_a_shell() {
        assert_eq!(super::shell_quote("m1=https://a:1,b"), "m1=https://a:1,b");
        assert_eq!(super::shell_quote(r#"a "$(b)" `c` \"#), r#""a \"\$(b)\" \`c\` \\""#);
    }
}
