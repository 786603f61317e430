//! Three real `laconic serve` processes, tested with nothing but Rust. `tests/serve` has many more
//! tests, with etcd's own clients.

mod client;
mod member;

use laconic_mvcc::api::{StatusResponse, WatchCreateRequest, WatchRequest, WatchResponse};
use rustix::process::Signal;

use client::Client;
use member::{Member, free_address};

/// The keys as `KEY=VALUE`.
fn keys(client: &Client) -> Vec<String> {
    let all = client.all(0).kvs.into_iter();
    all.map(|kv| format!("{}={}", kv.key.escape_ascii(), kv.value.escape_ascii())).collect()
}

/// The revisions at which the key `a` changes, from `start_revision` on.
fn watch(client: &Client, start_revision: i64) -> impl Iterator<Item = i64> {
    let create = Some(WatchCreateRequest { key: "a".into(), start_revision, ..Default::default() });
    let request = WatchRequest { create, ..Default::default() };
    let mut responses = client.stream::<WatchResponse, _>("Watch/Watch", request);
    assert!(responses.next().unwrap().created);
    responses
        .flat_map(|response| response.events)
        .map(|event| event.kv.clone().unwrap().mod_revision)
}

fn is_leader(member: &mut Member) -> bool {
    let status: StatusResponse = member.client().call("Maintenance/Status", ());
    status.leader == status.header.unwrap().member_id
}

#[test]
fn three_members_serve_puts_gets_and_watches_across_restarts() {
    let directory = tempfile::tempdir().unwrap();
    let peers = ["m1", "m2", "m3"].map(|name| (name, free_address()));
    let listed = peers.each_ref().map(|(name, address)| format!("{name}=http://{address}"));
    let flags = ["--initial-cluster", &listed.join(",")];
    let mut members =
        peers.map(|(name, peer)| Member::start(directory.path(), name, &peer, &flags));
    let leader = members.iter_mut().position(is_leader).unwrap_or(0);
    members.swap(0, leader);
    let [leader, writer, watcher] = &mut members;
    {
        let (writer, watcher) = (writer.client(), watcher.client());
        let mut changes = watch(&watcher, 0);
        assert_eq!([writer.put("a", "1"), leader.client().put("b", "2")], [2, 3]);
        assert_eq!(keys(&watcher), ["a=1", "b=2"]);
        assert_eq!(changes.next(), Some(2));

        leader.stop(Signal::KILL);
        assert_eq!(writer.put("a", "3"), 4);
        assert_eq!(changes.next(), Some(4));
        leader.start_again();
        assert_eq!(keys(&leader.client()), ["a=3", "b=2"]);
    }

    for member in &mut members {
        assert_eq!(member.stop(Signal::TERM), Some(0));
    }
    members.iter_mut().for_each(Member::start_again);
    for member in &mut members {
        let client = member.client();
        assert_eq!(keys(&client), ["a=3", "b=2"]);
        assert_eq!(Vec::from_iter(watch(&client, 1).take(2)), [2, 4]);
    }
}
