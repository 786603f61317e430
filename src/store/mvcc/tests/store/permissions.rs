//! Permissions, as the log applies them.

use laconic_mvcc::api::*;
use laconic_mvcc::command::{AuthChange, Caller, Command, Write};
use laconic_mvcc::node::replay;
use laconic_mvcc::permissions::RequiredPermission;
use laconic_mvcc::state::{Auth, Members, ROOT, State, in_range};
use laconic_raft::Entry;
use prost::Message;

fn caller(user: &str) -> Option<Caller> {
    Some(Caller { user: user.into(), ..Caller::default() })
}

fn apply(state: State, user: Option<Caller>, write: impl Into<Write>) -> State {
    let write = Some(write.into());
    let caller = user.map(Box::new);
    let command = Command { write, caller, ..Command::default() }.encode_to_vec().into();
    replay(state, [Entry { term: 1, command }].into())
}

/// Authentication is on, and the user `app` may read and write these ranges.
fn allowing(ranges: &[(&'static str, &'static str)]) -> State {
    let mut changes = Vec::new();
    for name in [ROOT, "app"].map(String::from) {
        changes.push(AuthChange::AddUser(User { name: name.clone(), ..User::default() }));
        changes.push(AuthChange::AddRole(name.clone()));
        changes.push(AuthChange::GrantRole(UserRoleRequest { user: name.clone(), role: name }));
    }
    changes.extend(ranges.iter().map(|&(key, end)| {
        let kind = permission::READ_WRITE;
        let key = key.into();
        let range_end = end.into();
        let permission = Some(Permission { kind, key, range_end });
        AuthChange::GrantPermission(GrantPermissionRequest { role: "app".into(), permission })
    }));
    changes.push(AuthChange::Enable(true));
    let empty = State::new(Members::default());
    changes.into_iter().fold(empty, |state, change| apply(state, None, change))
}

#[test]
fn r63_a_write_is_checked_in_the_state_in_which_it_applies() {
    let put = Write::Keys(Request::Put(PutRequest { key: "a".into(), ..<_>::default() }).into());
    let takes_effect =
        |state: &State, user| apply(state.clone(), user, put.clone()).keys.count() == 1;
    let state = allowing(&[("a", "")]);
    assert!(
        takes_effect(&state, caller("app")) && takes_effect(&state, state.auth.internal_caller())
    );
    assert!(!takes_effect(&state, None));
    let old_password = Caller { user: "app".into(), password_id: 1, ..Caller::default() };
    assert!(!takes_effect(&state, Some(old_password)));
    let revocation = AuthChange::DeleteRole("app".into());
    assert!(takes_effect(&apply(state.clone(), caller("app"), revocation.clone()), caller("app")));
    assert!(!takes_effect(&apply(state, caller(ROOT), revocation), caller("app")));
}

#[test]
fn a_range_is_allowed_exactly_if_each_of_its_keys_is() {
    let bounds = ["a", "a\0", "b", "c"];
    let keys = ["a", "a\0", "a\0\0", "aa", "b", "b\0", "bb", "c", "c\0", "z"];
    let has = |(start, end): (&str, &str), key: &str| {
        in_range(key.as_ref(), start.as_ref(), end.as_ref())
    };
    let pairs = bounds
        .into_iter()
        .flat_map(|key| bounds.into_iter().chain(["", "\0"]).map(move |end| (key, end)));
    let ranges = Vec::from_iter(pairs.filter(|range| has(*range, range.0)));
    for (place, &one) in ranges.iter().enumerate() {
        for (&two, &three) in ranges.iter().zip(ranges.iter().cycle().skip(place)) {
            let given = [one, two, three];
            let state = allowing(&[one, two, three]);
            for &asked in &ranges {
                let mut wanted = keys.iter().filter(|key| has(asked, key));
                let expected = wanted.all(|key| given.iter().any(|range| has(*range, key)));
                let need = RequiredPermission::Read(asked.0.as_ref(), asked.1.as_ref());
                let is_allowed = state.authorize(caller("app").as_ref(), need).is_ok();
                assert_eq!(is_allowed, expected, "{asked:?} with {given:?}");
            }
        }
    }
}

#[test]
fn r69_a_check_takes_few_steps_however_many_keys_and_permissions_there_are() {
    let mut state = allowing(&[("z/", "z0")]);
    state.apply(Write::Grant(LeaseGrantRequest { id: 1, ttl: 10 })).unwrap();
    let put = |state: &mut State, key: String| {
        let put = PutRequest { key: key.into(), lease: 1, ..PutRequest::default() };
        state.apply(Write::Keys(Request::Put(put).into())).unwrap();
    };
    for number in 0..2_000 {
        put(&mut state, format!("z/{number}"));
        let key = format!("tenant{number}").into();
        let permission = Some(Permission { kind: permission::WRITE, key, range_end: "".into() });
        let grant = GrantPermissionRequest { role: "app".into(), permission };
        state.apply(AuthChange::GrantPermission(grant).into()).unwrap();
    }
    let app = caller("app");
    let quickly =
        |state: &State| state.authorize_if_quick(app.as_ref(), RequiredPermission::WriteLease(1));
    assert_eq!(quickly(&state), None, "the permissions are not merged yet");
    assert_eq!(state.authorize(app.as_ref(), RequiredPermission::WriteLease(1)), Ok(()));
    assert_eq!(quickly(&state), Some(Ok(())));

    // Each of these keys needs another permission, so the check must leave the core's thread.
    (0..2_000).for_each(|number| put(&mut state, format!("tenant{number}")));
    assert_eq!(quickly(&state), None);
    assert_eq!(state.authorize(app.as_ref(), RequiredPermission::WriteLease(1)), Ok(()));
    put(&mut state, "tenant999x".into());
    assert!(state.authorize(app.as_ref(), RequiredPermission::WriteLease(1)).is_err());
}

/// A member that lost the key would refuse the tokens that the other members accept.
#[test]
fn the_key_that_signs_tokens_is_stored_with_the_users() {
    let key = Bytes::from("secret");
    let state = apply(allowing(&[]), caller(ROOT), AuthChange::TokenKey(key.clone()));
    assert_eq!(Auth::decode(&*state.auth.encode_to_vec()).unwrap().token_key, key);
}
