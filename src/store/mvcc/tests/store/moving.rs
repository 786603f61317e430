//! What a move from etcd, and back, needs from the state and its backups.

use std::io::Cursor;

use laconic_mvcc::api::*;
use laconic_mvcc::command::Write;
use laconic_mvcc::etcd_file::{self, Database, DatabaseMetadata, Layout};
use laconic_mvcc::state::{Members, State};
use laconic_mvcc::{Error, recovery};

fn put(key: usize, bytes: usize) -> Write {
    let key = key.to_string().into();
    let put = PutRequest { key, value: vec![0; bytes].into(), ..PutRequest::default() };
    Write::Keys(Request::Put(put).into())
}

fn backup(state: &State) -> Vec<u8> {
    let is_closed = state.alarms.is_closed();
    let compacted = state.keys.compacted();
    let head = DatabaseMetadata { compacted, is_closed, ..DatabaseMetadata::default() };
    let layout = Layout::of(&head, state.keys.versions()).unwrap();
    let mut file = Vec::new();
    let collect = |pages: &[u8]| std::io::Write::write_all(&mut file, pages);
    etcd_file::write(&head, state.keys.versions(), layout, collect).unwrap();
    file
}

#[test]
fn r76_a_store_counts_less_than_its_backup_takes_and_the_backup_wastes_little() {
    for bytes in [0, 20, 300, 1_400, 2_100, 4_200] {
        let mut state = State::new(Members::default());
        for key in 0..2_000 {
            state.apply(put(key, bytes)).unwrap();
        }
        let file = backup(&state).len() as u64;
        // The other buckets take a page each, and a version's numbers up to 16 bytes.
        let most = (state.size() + 2_000 * 16) * 11 / 10 + 16 * 4_096;
        assert!((state.size()..most).contains(&file), "{bytes}: {file} for {}", state.size());
    }
}

#[test]
fn r77_only_the_alarm_of_a_move_survives_a_backup_and_a_restore() {
    let others = [alarm::CORRUPT, alarm::NO_SPACE].map(|alarm| AlarmMember { member_id: 7, alarm });
    for AlarmMember { member_id, alarm } in
        others.into_iter().chain([AlarmMember::CLOSED_FOR_MIGRATION])
    {
        let mut state = State::new(Members::default());
        let request = AlarmRequest { action: alarm_action::ACTIVATE, member_id, alarm };
        state.apply(Write::Alarm(request)).unwrap();
        let is_closed = member_id != 7;
        let head = Database::open(Cursor::new(backup(&state))).unwrap().metadata().unwrap();
        assert_eq!(head.is_closed, is_closed);
        let mut restored = recovery::snapshot_from_backup(state, &Members::default()).state;
        assert_eq!(restored.apply(put(1, 1)).err(), is_closed.then_some(Error::Corrupt));
    }
}
