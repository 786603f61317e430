//! Anonymizes evidence for a bug report, by replacing its names with numbers.

use std::collections::HashMap;

use crate::counts::controller::ENCRYPTED;
use crate::error_causes::ErrorCause;
use crate::etcd::{Etcd, SnapshotContents};
use crate::events::{Event, ExitKind};
use crate::evidence::Evidence;
use crate::names;
use crate::remarks::MemberSetup;
use crate::slice::Slice;

const HIDDEN: &str = "(hidden)";
/// The parts of keys that are not hidden. Kubernetes has chosen them, and the diagnosis recognizes
/// some of them.
const PUBLIC_PARTS: [&str; 4] = ["registry", "leases", "events", "health"];

/// The number that stands for each name.
#[derive(Default)]
pub struct Aliases {
    /// The aliases of members and clients.
    names: HashMap<String, String>,
    /// The aliases of the parts of keys, and of URLs.
    keys_and_urls: HashMap<String, String>,
}

fn replace(aliases: &mut HashMap<String, String>, stem: &str, name: &mut String) {
    if !name.is_empty() {
        let next = aliases.len() + 1;
        let alias = aliases.entry(std::mem::take(name)).or_insert_with(|| format!("{stem}{next}"));
        name.clone_from(alias);
    }
}

impl Aliases {
    /// The alias of the member or client with this `name`.
    pub fn of(&self, name: &str) -> Option<&str> {
        self.names.get(name).map(String::as_str)
    }

    fn hide_member(&mut self, name: &mut String) {
        replace(&mut self.names, "member-", name);
    }

    fn hide_client(&mut self, who: &mut String) {
        let mut all = Vec::from_iter(names::alternatives(who).map(str::to_owned));
        for name in all.iter_mut().filter(|name| *name != ENCRYPTED) {
            let stem = if names::is_of_kubernetes(name) {
                names::KUBERNETES
            } else if names::is_local_client(name) {
                names::LOOPBACK
            } else {
                "client"
            };
            replace(&mut self.names, &format!("{stem}-"), name);
        }
        *who = all.join(names::ALTERNATIVE_SEPARATOR);
    }

    fn hide_urls(&mut self, urls: &mut Vec<String>) {
        urls.retain(|url| names::is_local_url(url));
        for url in urls {
            replace(&mut self.keys_and_urls, "http://localhost:", url);
        }
    }

    /// Hides each part of a key by itself, so that prefixes still contain each other.
    fn hide_key(&mut self, key: &mut String) {
        let mut hidden = String::new();
        for part in key.split_inclusive(['/', ':']) {
            let mut name = part.trim_end_matches(['/', ':']).to_owned();
            let separator = &part[name.len()..];
            if !PUBLIC_PARTS.contains(&name.as_str()) {
                replace(&mut self.keys_and_urls, "k", &mut name);
            }
            hidden += &name;
            hidden += separator;
        }
        *key = hidden;
    }

    fn hide_client_and_key(&mut self, who: &mut String, what: &mut String) {
        self.hide_client(who);
        self.hide_key(what);
    }

    fn hide_slice(&mut self, slice: &mut Slice) {
        for row in slice.tables_mut().into_iter().flatten() {
            self.hide_client_and_key(&mut row.who, &mut row.what);
        }
        for row in &mut slice.errors {
            self.hide_client_and_key(&mut row.who, &mut row.what);
            // The store's own errors have fixed texts. Any other can contain a name.
            if !row.text.starts_with("etcdserver:") {
                hide_text(&mut row.text);
            }
        }
        for row in &mut slice.late {
            self.hide_client_and_key(&mut row.who, &mut row.what);
        }
        for (mut address, link) in std::mem::take(&mut slice.client_links) {
            self.hide_client(&mut address);
            slice.client_links.insert(address, link);
        }
        for row in &mut slice.locks {
            self.hide_client_and_key(&mut row.who, &mut row.what);
            self.hide_key(&mut row.stray_key);
        }
        for holder in slice.levels.values_mut().flat_map(|level| &mut level.holders) {
            self.hide_client_and_key(&mut holder.who, &mut holder.what);
        }
        slice.links.values_mut().for_each(|link| hide_text(&mut link.error));
        slice.events.iter_mut().for_each(|(_, event)| self.hide_event(event));
    }

    fn hide_etcd(&mut self, etcd: &mut Etcd) {
        if let Some(SnapshotContents { prefixes, keys, controllers, .. }) = &mut etcd.contents {
            for row in prefixes.iter_mut().chain(keys).chain(controllers) {
                self.hide_client_and_key(&mut row.who, &mut row.what);
            }
        }

        for row in etcd.writes.iter_mut().flat_map(|writes| &mut writes.rows) {
            self.hide_client_and_key(&mut row.who, &mut row.what);
        }

        etcd.remarks.iter_mut().for_each(|remark| hide_text(&mut remark.quote));
        etcd.sides.iter_mut().for_each(|side| self.hide_member(&mut side.name));
        for setup in etcd.setups.values_mut() {
            *setup = MemberSetup { id: setup.id, timers: setup.timers, ..MemberSetup::default() };
        }
    }

    fn hide_event(&mut self, event: &mut Event) {
        match event {
            Event::Stopped { failure }
            | Event::FailedToStart { failure }
            | Event::Started { after: ExitKind::Failure(failure), .. }
            | Event::SnapshotSent { failure, .. } => hide_text(failure),
            Event::Damage { words }
            | Event::HugeRead { words }
            | Event::HugeWrite { words }
            | Event::Slow { words } => hide_text(words),
            Event::Acted { who, .. } | Event::StreamsCut { who, .. } => self.hide_client(who),
            Event::Deleted { who, what, .. } => self.hide_client_and_key(who, what),
            Event::Removed { name, .. } => self.hide_member(name),
            Event::Heard { event, .. } => self.hide_event(event),
            Event::Started { .. } | Event::Ready | Event::LeaderChanged { .. } => {}
            Event::Budget { .. } | Event::ClockDrift { .. } | Event::Unknown => {}
        }
    }
}

fn hide_text(text: &mut String) {
    if !text.is_empty() {
        ErrorCause::phrase_in(text).unwrap_or(HIDDEN).clone_into(text);
    }
}

impl Evidence {
    /// Replaces the names of members, clients, controllers, keys and files by numbers, and removes
    /// URLs and free text. It keeps what `names` and `error_causes` read, so the verdict stays the
    /// same.
    pub fn hide_names(&mut self) -> Aliases {
        let mut aliases = Aliases::default();
        self.problems.iter_mut().chain(&mut self.foreign).for_each(hide_text);
        self.dead_endpoints.iter_mut().for_each(hide_text);
        self.absent.iter_mut().for_each(|absent| hide_text(&mut absent.reason));
        for member in &mut self.members {
            for peer in member.state.members.values_mut() {
                aliases.hide_member(&mut peer.name);
                aliases.hide_urls(&mut peer.client_urls);
            }
            for (prefix, ..) in member.state.storage.iter_mut().flat_map(|it| &mut it.prefixes) {
                aliases.hide_key(prefix);
            }
            member.slices.iter_mut().for_each(|slice| aliases.hide_slice(slice));
            member.machine_kills = None;
            for limit in &mut member.prefix_limits {
                aliases.hide_key(&mut limit.prefix);
            }
        }
        if let Some(etcd) = &mut self.etcd {
            aliases.hide_etcd(etcd);
        }
        aliases
    }
}
