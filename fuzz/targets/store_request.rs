//! Requests, from their bytes through the log to the state. Whatever is accepted must decode from
//! the log, have the same effect on every member, and survive a snapshot.
#![no_main]

use laconic_mvcc::command::{Command, Write};
use laconic_mvcc::node::replay;
use laconic_mvcc::recovery::snapshot_from_backup;
use laconic_mvcc::snapshot::Snapshot;
use laconic_mvcc::state::{Members, State};
use laconic_raft::Entry;
use libfuzzer_sys::fuzz_target;
use prost::Message;

fuzz_target!(|bytes: &[u8]| {
    let (mut rest, mut asked) = (bytes, State::new(Members::default()));
    let mut other = asked.clone();
    while let Ok(Command { write: Some(write), .. }) = Command::decode_length_delimited(&mut rest) {
        if let Write::Keys(op) = &write {
            let Some(request) = op.request.as_ref().filter(|one| one.check(1_000).is_ok()) else {
                continue;
            };
            let _ = (asked.check_cost(request), asked.read(request));
        }
        let caller = other.auth.internal_caller().map(Box::new);
        let command =
            Command { write: Some(write.clone()), caller, is_deep: true, ..Command::default() };
        let encoded = command.encode_to_vec();
        assert_eq!(Command::decode(&*encoded).as_ref(), Ok(&command));
        asked.index += 1;
        let _ = asked.apply(write);
        other = replay(other, [Entry { term: 1, command: encoded.into() }].into());
        other.keys.release_history(other.keys.compacted());
        other.keys.sweep(1);
        assert_eq!(asked.keys.digest(), other.keys.digest());
    }
    let (snapshot, mut file) = (snapshot_from_backup(asked, &other.members), Vec::new());
    let load = |version: &_| Some(snapshot.state.keys.load(version).expect("in memory"));
    snapshot.encode(load, |piece| std::io::Write::write_all(&mut file, piece)).expect("in memory");
    let copy = Snapshot::decode(&*file, None).expect("a state survives its snapshot").state;
    assert!(copy.keys.versions().map(Result::ok).eq(other.keys.versions().map(Result::ok)));
});
