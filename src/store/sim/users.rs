//! An administrator who changes users, roles and permissions, and the callers of the requests.
//! They share a few names, so that changes race with the requests that depend on them.

use laconic_mvcc::api::permission::{READ, READ_WRITE, WRITE};
use laconic_mvcc::api::{
    GrantPermissionRequest, Permission, RevokePermissionRequest, User, UserRoleRequest,
};
use laconic_mvcc::command::{AuthChange, Caller};

use crate::cluster::Cluster;
use crate::judge::{Call, Sender};
use crate::model_users::ROOT;

const USERS: [&str; 5] = ["ann", "ann", "bob", "bob", ROOT];
const ROLES: [&str; 7] = ["one", "one", "one", "two", "two", "two", ROOT];

impl Cluster {
    /// Asks for one random change.
    pub fn change_users(&mut self) {
        let Some(host) = self.any_running() else { return };
        let change = self.next_step_of_setup().unwrap_or_else(|| self.any_change());
        // Most changes must be allowed, or the users would never have rights.
        let sender = if self.one_in(4) { self.any_client() } else { Sender::Member };
        self.ask_as(host, Call::Write(change.into()), sender);
    }

    /// The sender of a request of the workload.
    pub fn any_sender(&mut self) -> Sender {
        if !self.has_users || self.one_in(3) { Sender::Member } else { self.any_client() }
    }

    /// A random client: unauthenticated, or with a certificate, a simple token or a JWT. A token is
    /// valid for the currently committed users, so only a change that races with the request can
    /// invalidate it.
    fn any_client(&mut self) -> Sender {
        let user = self.any_of(&USERS);
        let users = self.judge.model.latest().users.clone();
        let mut caller = Caller { user, ..Caller::default() };
        match self.random.below(10) {
            0 => return Sender::Client(None),
            1..=3 => caller.password_id = users.password_id(&caller.user).unwrap_or(1),
            4..=6 => caller.revision = users.changes + 1,
            _ => {}
        }
        Sender::Client(Some(caller))
    }

    /// Turns authentication on, as an administrator does. Random changes would rarely get there.
    fn next_step_of_setup(&mut self) -> Option<AuthChange> {
        let users = self.judge.model.latest().users.clone();
        if users.is_enabled || self.one_in(2) {
            return None;
        }
        Some(if users.password_id(ROOT).is_none() {
            AuthChange::AddUser(User { name: ROOT.into(), ..self.any_user() })
        } else if !users.has_role(ROOT, ROOT) {
            AuthChange::GrantRole(UserRoleRequest { user: ROOT.into(), role: ROOT.into() })
        } else {
            AuthChange::Enable(true)
        })
    }

    fn any_change(&mut self) -> AuthChange {
        let role = self.any_of(&ROLES);
        let user = self.any_of(&USERS);
        match self.random.below(40) {
            0..=5 => AuthChange::AddUser(self.any_user()),
            6..=11 => AuthChange::AddRole(role),
            12..=19 => AuthChange::GrantRole(UserRoleRequest { user, role }),
            20..=29 => {
                let permission = Some(self.any_permission());
                AuthChange::GrantPermission(GrantPermissionRequest { role, permission })
            }
            30..=33 => {
                let Permission { key, range_end, .. } = self.any_permission();
                AuthChange::RevokePermission(RevokePermissionRequest { role, key, range_end })
            }
            34 => AuthChange::RevokeRole(UserRoleRequest { user, role }),
            35 | 36 => AuthChange::SetPassword(self.any_user()),
            37 => AuthChange::DeleteUser(user),
            38 => AuthChange::DeleteRole(role),
            _ => AuthChange::Enable(self.one_in(2)),
        }
    }

    fn any_user(&mut self) -> User {
        let name = self.any_of(&USERS);
        let password = self.random.below(1_000).to_string().into();
        User { name, password, ..User::default() }
    }

    fn any_permission(&mut self) -> Permission {
        let kind = [READ, WRITE, READ_WRITE, READ_WRITE][self.random.below(4) as usize];
        let key = self.any_of(&["a", "a", "b", "c", "d", "e"]).into();
        let range_end = self.any_of(&["", "c", "d", "e", "g", "\0"]).into();
        Permission { kind, key, range_end }
    }

    fn any_of(&mut self, names: &[&str]) -> String {
        self.random.pick(names).expect("there are names").to_string()
    }
}
