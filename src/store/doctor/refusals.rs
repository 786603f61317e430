//! Explains the errors that name their own cause.

use std::collections::{BTreeMap, BTreeSet};

use laconic_budget::words::counted;
use laconic_history::{ErrorKind, Failures};

use crate::phrases::{list, under};
use crate::scene::{GAP, LONGEST_BACKOFF, Scene};
use crate::suspect::{Sighting, Suspect, runs_within, span};
use crate::symptoms::Symptom;

/// What to do about a client that knows later revisions than the store has.
pub const AFTER_RESTORE: &str = "Restart that client, so that it drops its cache. A restore with \
                                 --bump-revision makes all clients do that by themselves.";

/// Part of etcd's error for a request without a token.
const NO_USER: &str = "user name is empty";

/// What one class of errors means.
struct Meaning {
    name: &'static str,
    /// Fewer of them in a row are part of normal work.
    least: u64,
    cause: &'static str,
    advice: &'static str,
}

const fn meaning(kind: ErrorKind) -> Meaning {
    let (name, least, cause, advice) = match kind {
        ErrorKind::ShortDeadline => (
            "short_deadline",
            3,
            "The client's deadline is shorter than a healthy cluster needs",
            "Give that client a timeout of some seconds.",
        ),
        ErrorKind::TooLarge => (
            "request_too_large",
            1,
            "Requests are above a limit on their size",
            "Split them, or raise --max-request-bytes or --max-txn-ops on all members.",
        ),
        ErrorKind::Compacted => (
            "compacted_revision",
            3,
            "A client asks for revisions that are compacted",
            "Let it list again and go on from that revision, or compact less eagerly.",
        ),
        ErrorKind::FutureRevision => (
            "future_revision",
            3,
            "A client asks for revisions that do not exist yet, as after a restore from a backup",
            AFTER_RESTORE,
        ),
        ErrorKind::Login => (
            "wrong_password",
            3,
            "Logins fail, because the user or the password is wrong",
            "Give that client the current password.",
        ),
        ErrorKind::Token => (
            "invalid_token",
            10,
            "A client sends a token that has expired or is no longer valid",
            "Let it log in again after this error, or raise --auth-token-ttl.",
        ),
        ErrorKind::Denied => (
            "permission_denied",
            1,
            "A user lacks a permission",
            "See its roles with `etcdctl user get NAME --detail`, and `role grant-permission`.",
        ),
        ErrorKind::LeaseLost => (
            "lease_expired",
            2,
            "A client uses a lease that has expired or was revoked, although the cluster answered \
             in time",
            "Let it renew earlier, give its leases a longer time, and take a new one after this.",
        ),
        ErrorKind::TooManyWatchers => {
            ("many_watchers", 1, "A member has all its watchers", "Raise --max-watchers.")
        }
        ErrorKind::TooManyConnections => (
            "many_connections",
            1,
            "A member takes no more connections",
            "Raise --max-connections.",
        ),
        ErrorKind::TooManyGuests => (
            "many_without_user",
            1,
            "Too many logins and other requests without a valid user are open at once",
            "Let clients keep their tokens, and wait for a random time before they connect again. \
             Give credentials to those that have none. No flag raises this limit.",
        ),
        ErrorKind::Tls => (
            "tls_rejected",
            2,
            "Connections fail in their TLS handshake",
            "Correct the certificate, the authority or the scheme that this error names.",
        ),
        ErrorKind::Stranger => (
            "peer_rejected",
            2,
            "The peer port gets calls that it cannot accept",
            "Give a client the client URL. Correct the URLs or the certificate of a member.",
        ),
        ErrorKind::Learner => (
            "requests_at_learner",
            1,
            "Clients use a learner, which serves only serializable reads",
            "Run `etcdctl member promote`, or take it out of their endpoints.",
        ),
        ErrorKind::Unserved => (
            "unserved_api",
            5,
            "A client uses an API that is not served, such as etcd's v2",
            "Switch that client to the v3 API. docs/differences.md lists what is missing.",
        ),
        ErrorKind::Mistake => {
            ("bad_requests", 5, "A client keeps making a mistake", "Correct that client.")
        }
        _ => ("failing_requests", 1, "Requests fail", "Look for this error in the member's log."),
    };
    Meaning { name, least, cause, advice }
}

/// The cause and the advice, if the text of an `error` says more than its class. In TLS, an alert
/// comes from the client.
fn closer_meaning(error: &str) -> Option<(&'static str, &'static str)> {
    let has = |words: &str| error.contains(words);
    Some(if has(NO_USER) {
        (
            "Authentication is on, and a client sends no credentials",
            "Give that client a user and its password, or a client certificate.",
        )
    } else if has("fatal alert: UnknownCA") {
        (
            "A client does not trust the authority of the member's certificate",
            "Give that client the authority that has signed --cert-file.",
        )
    } else if has("fatal alert") && has("Certificate") {
        (
            "A client rejects the member's own certificate, which may lack the host name that the \
             client uses, come from an authority that it does not trust, or have expired",
            "Compare `openssl x509 -text` of --cert-file with that client's endpoints and \
             authority.",
        )
    } else if has("extended key usage") {
        (
            "A client's certificate is not meant for clients",
            "Issue it again with the extended key usage clientAuth.",
        )
    } else if has("invalid peer certificate") || has("no certificates") {
        (
            "The member rejects a client's certificate, or gets none",
            "Give that client a current certificate from the authority in --trusted-ca-file.",
        )
    } else if has("plaintext") {
        ("A client uses the wrong scheme", "Correct http or https in that client's endpoints.")
    } else {
        return None;
    })
}

fn suspect(scene: &Scene, kind: ErrorKind, run: Vec<Symptom>) -> Option<Suspect> {
    let Meaning { name, least, cause, advice } = meaning(kind);
    let mut rows = Vec::new();
    run.iter().flat_map(|it| it.failures.clone()).for_each(|failures| failures.add_to(&mut rows));
    let count: u64 = rows.iter().map(|row| row.count).sum();
    let Failures { text, who, operation, what, count: own, .. } =
        rows.into_iter().max_by_key(|row| row.count).filter(|_| count >= least)?;
    let (cause, advice) = closer_meaning(&text).unwrap_or((cause, advice));
    let sender = if who.is_empty() { "many clients" } else { &who };
    let keys = scene.sum(span(run.iter().map(|symptom| symptom.period))).keys;
    let key = keys.iter().find(|key| key.who == who && 2 * key.tally.failed > own);
    let words = format!(
        "{cause}: {} ({operation}{}) from {sender} at {} ended with \"{text}\".",
        counted(own, "attempt", "attempts"),
        key.map_or_else(|| under(&what), |key| format!(" of the key {}", key.what)),
        list(BTreeSet::from_iter(run.iter().map(|symptom| scene.name(symptom.member)))),
    );
    let sightings = run.iter().map(|symptom| Sighting::of(symptom.period)).collect();
    let name = if text.contains(NO_USER) { "no_credentials" } else { name };
    let suspect = Suspect::new(name, who, sightings);
    Some(Suspect { words, advice: advice.to_owned(), symptoms: run, is_involved: true, ..suspect })
}

/// One suspect for each incident among `errors`.
pub fn suspects(scene: &Scene, errors: Vec<Symptom>) -> Vec<Suspect> {
    let mut by_kind = BTreeMap::<ErrorKind, Vec<Symptom>>::new();
    for symptom in errors {
        let kind = symptom.failures.as_ref().expect("it is no delay").kind;
        by_kind.entry(kind).or_default().push(symptom);
    }
    let mut found = Vec::new();
    for (kind, all) in by_kind {
        let gap = if kind == ErrorKind::Tls { LONGEST_BACKOFF } else { GAP };
        let runs = runs_within(gap, all, |symptom| symptom.period).into_iter();
        found.extend(runs.filter_map(|run| suspect(scene, kind, run)));
    }
    // A new password also ends the tokens of the old one.
    let refused = span(found.iter().filter(|it| it.name == "wrong_password").map(Suspect::span));
    let is_effect = |it: &mut Suspect| it.name == "invalid_token" && it.was_seen_in(refused);
    let effects = Vec::from_iter(found.extract_if(.., is_effect));
    if let Some(cause) = found.iter_mut().find(|it| it.name == "wrong_password") {
        cause.symptoms.extend(effects.into_iter().flat_map(|effect| effect.symptoms));
    }
    found
}
