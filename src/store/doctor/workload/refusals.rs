//! Explains the errors that name their own cause.

use std::collections::{BTreeMap, BTreeSet};

use laconic_history::{ErrorCause, ErrorKind, Failures, error_without_times, is_same_error};
use laconic_raft::Micros;
use laconic_util::words::counted;

use super::rollbacks;
use crate::model::advice::{Advice, shell_argument};
use crate::model::context::{Context, LONGEST_BACKOFF, MAX_INCIDENT_GAP};
use crate::model::expected::{ExpectedTrouble, is_expected_trouble};
use crate::model::kind::Kind;
use crate::model::phrases::{list, list_first_few, under};
use crate::model::suspect::{Occurrence, Severity, Suspect, runs_within, span};
use crate::model::symptoms;
use crate::model::symptoms::Symptom;
use crate::model::thresholds::{CLIENT_ERRORS, FEW_ERRORS, REPEATED_ERRORS, TOKEN_ERRORS};

/// The cause and the advice for one class of errors.
struct ErrorExplanation {
    kind: Kind,
    /// The fewest consecutive errors that count. Fewer are part of normal work.
    min_count: u64,
    cause: &'static str,
    advice: &'static str,
}

const fn explanation(error: ErrorKind) -> ErrorExplanation {
    let (kind, least, cause, advice) = match error {
        ErrorKind::ShortDeadline => (
            Kind::ShortDeadline,
            FEW_ERRORS,
            "The client's deadline is shorter than a healthy cluster needs",
            "Give that client a timeout of some seconds.",
        ),
        ErrorKind::TooLarge => (
            Kind::RequestTooLarge,
            1,
            "Requests are above a limit on their size",
            "Split them, or raise --max-request-bytes on all members.",
        ),
        ErrorKind::Compacted => (
            Kind::CompactedRevision,
            FEW_ERRORS,
            "A client asks for revisions that are compacted",
            "Let it list again and go on from that revision, or compact less eagerly.",
        ),
        ErrorKind::FutureRevision => (
            Kind::FutureRevision,
            FEW_ERRORS,
            "A client asks for revisions that do not exist yet",
            "",
        ),
        ErrorKind::Login => (
            Kind::WrongPassword,
            FEW_ERRORS,
            "Logins fail, because the user or the password is wrong",
            "Give that client the current password.",
        ),
        ErrorKind::Token => (
            Kind::InvalidToken,
            TOKEN_ERRORS,
            "A client sends a token that has expired or is no longer valid",
            "Let it log in again after this error, or raise --auth-token-ttl. For JWT, that is \
             ttl= in --auth-token.",
        ),
        ErrorKind::Denied => (
            Kind::PermissionDenied,
            1,
            "A user lacks a permission",
            "Give one of its roles the permission, with etcdctl role grant-permission.",
        ),
        ErrorKind::LeaseLost => (
            Kind::LeaseExpired,
            REPEATED_ERRORS,
            "A client uses a lease that has expired or was revoked, although the cluster answered \
             in time",
            "Let it renew earlier, give its leases a longer time, and take a new one after this.",
        ),
        ErrorKind::Limited => (
            Kind::PrefixLimited,
            1,
            "A prefix is at the limit that was set for it",
            "Correct that client, or change the limit with `laconic limit`. Below a limit on \
             bytes, deleting keys and compacting makes room.",
        ),
        ErrorKind::TooManyWatchers => {
            (Kind::ManyWatchers, 1, "A member has all its watchers", "Raise --max-watchers.")
        }
        ErrorKind::TooManyConnections => (
            Kind::ManyConnections,
            1,
            "A member takes no more connections",
            "Raise --max-connections.",
        ),
        ErrorKind::TooManyGuests => (
            Kind::ManyWithoutUser,
            1,
            "Too many logins and other requests without a valid user are open at once",
            "Let clients keep their tokens, and wait for a random time before they connect again. \
             Give credentials to those that have none. No flag raises this limit.",
        ),
        ErrorKind::Tls => (
            Kind::TlsRejected,
            REPEATED_ERRORS,
            "Connections fail in their TLS handshake",
            "Correct the certificate, the CA or the scheme that this error names.",
        ),
        ErrorKind::Stranger => (
            Kind::PeerRejected,
            FEW_ERRORS,
            "The peer port gets calls that it cannot accept",
            "Give a client the client URL. Correct the URLs or the certificate of a member.",
        ),
        ErrorKind::Learner => (
            Kind::RequestsAtLearner,
            1,
            "Clients use a learner, which serves only serializable reads",
            "Take the learner out of those clients' endpoints.",
        ),
        ErrorKind::Unserved => (
            Kind::UnservedApi,
            CLIENT_ERRORS,
            "A client uses an API that is not served, such as etcd's v2",
            "Switch that client to the v3 API. docs/reference/etcd-differences.md lists what is \
             missing.",
        ),
        ErrorKind::Mistake => (
            Kind::BadRequests,
            CLIENT_ERRORS,
            "A client keeps making a mistake",
            "Correct that client.",
        ),
        _ => {
            (Kind::FailingRequests, 1, "Requests fail", "Look for this error in the member's log.")
        }
    };
    ErrorExplanation { kind, min_count: least, cause, advice }
}

/// The cause and the advice, if the `error_cause` of an error says more than its class.
const fn specific_explanation(error_cause: ErrorCause) -> Option<(&'static str, &'static str)> {
    Some(match error_cause {
        ErrorCause::OldVersion => (
            "A member runs a version that is too old for this cluster",
            "Upgrade that member to the version of Laconic that the others run.",
        ),
        ErrorCause::NoUser => (
            "Authentication is on, and a client sends no credentials",
            "Give that client a user and its password, or a client certificate.",
        ),
        ErrorCause::TooManyOperations => (
            "Transactions have too many operations",
            "Split them, or raise --max-txn-ops on all members.",
        ),
        ErrorCause::OwnAuthorityRejected => (
            "A client does not trust the CA of the member's certificate",
            "Give that client the CA that has signed --cert-file.",
        ),
        ErrorCause::OwnCertificateRejected => (
            "A client rejects the member's own certificate, which may lack the host name that the \
             client uses, come from a CA that it does not trust, or have expired",
            "Compare the certificate in --cert-file with that client's endpoints and CA.",
        ),
        ErrorCause::WrongKeyUsage => (
            "A client's certificate is not meant for clients",
            "Issue it again with the extended key usage clientAuth.",
        ),
        ErrorCause::ExpiredCertificate => {
            ("A client's certificate has expired", "Give that client a new certificate.")
        }
        ErrorCause::CertificateNotYetValid => (
            "A client's certificate is not valid yet, so the clock of its issuer is ahead of the \
             member's clock",
            "Run `timedatectl` on the member's machine and where the certificate was issued. \
             Correct the wrong clock, and issue the certificate again.",
        ),
        ErrorCause::BadCertificate => (
            "The member rejects a client's certificate, or gets none",
            "Give that client a current certificate from the CA in --trusted-ca-file.",
        ),
        ErrorCause::WrongScheme => {
            ("A client uses the wrong scheme", "Correct http or https in that client's endpoints.")
        }
        _ => return None,
    })
}

/// Errors that have the same cause.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct ErrorClass {
    error: ErrorKind,
    error_cause: Option<ErrorCause>,
}

impl ErrorClass {
    fn of(failures: &Failures) -> ErrorClass {
        let error_cause = ErrorCause::of(&failures.text)
            .filter(|error_cause| specific_explanation(*error_cause).is_some());
        ErrorClass { error: failures.kind, error_cause }
    }

    fn kind(self) -> Kind {
        if self.error_cause == Some(ErrorCause::NoUser) {
            Kind::NoCredentials
        } else {
            explanation(self.error).kind
        }
    }

    /// The longest gap between two errors that count as consecutive. A healthy client gets some
    /// kinds of errors now and then, and recovers. After the other kinds, it tries again or is
    /// restarted.
    const fn gap(self) -> Micros {
        use ErrorKind::*;
        match (self.error, self.error_cause) {
            (ShortDeadline | Compacted | Token | LeaseLost | Mistake, None) => MAX_INCIDENT_GAP,
            _ => LONGEST_BACKOFF,
        }
    }

    /// The `errors` of this class that are more frequent than in normal work.
    fn incidents(self, errors: Vec<Symptom>) -> Vec<Symptom> {
        let least = explanation(self.error).min_count;
        let is_incident = |run: &Vec<Symptom>| {
            // Count the errors per member and take the maximum, so that a client that tries each
            // endpoint once counts as one attempt.
            let at = |rank| run.iter().filter(|it| it.member == rank).map(Symptom::failed).sum();
            let ranks = BTreeSet::from_iter(run.iter().map(|symptom| symptom.member));
            let count: u64 = ranks.into_iter().map(at).max().unwrap_or(0);
            // Require more errors in a longer run, because old time slices are long and hide the
            // gaps between their errors.
            let length = span(run.iter().map(|symptom| symptom.period)).length();
            least == 1 || count >= least.max(length.0 / self.gap().0 / 2)
        };
        let runs = runs_within(self.gap(), errors, |symptom| symptom.period);
        runs.into_iter().filter(is_incident).flatten().collect()
    }
}

/// Describes the `errors`. `main` is the most important one among their `rows`.
fn describe_errors(
    context: &Context,
    errors: &[Symptom],
    main: &Failures,
    rows: &[Failures],
) -> String {
    let Failures { text, who, operation, what, count, .. } = main;
    let keys = context.sum(span(errors.iter().map(|symptom| symptom.period))).keys;
    let key = keys.iter().find(|key| key.who == *who && 2 * key.tally.failed > *count);
    let mut words = format!(
        "{} ({operation}{}) from {} at {} ended with \"{}\".",
        counted(*count, "attempt", "attempts"),
        key.map_or_else(|| under(what), |key| format!(" of the key {}", key.what)),
        if who.is_empty() { context.by_product("many clients", "unknown clients") } else { who },
        list(BTreeSet::from_iter(errors.iter().map(|symptom| context.name(symptom.member)))),
        error_without_times(text),
    );
    let (same, different): (Vec<_>, _) = rows.iter().partition(|it| is_same_error(&it.text, text));
    let others = same.iter().map(|row| row.who.clone()).filter(|it| it != who && !it.is_empty());
    let others = Vec::from_iter(BTreeSet::from_iter(others));
    if !others.is_empty() {
        words += &format!(" So did attempts from {}.", list_first_few(&others));
    }
    // Quote the first of the other errors, which is the most recent one.
    if let Some(Failures { count, text, .. }) = different.first() {
        let text = error_without_times(text);
        words += &format!(" {} ended with \"{text}\".", counted(*count, "other", "others"));
    }
    words
}

fn error_class_suspect(
    context: &Context,
    class: ErrorClass,
    errors: Vec<Symptom>,
) -> Option<Suspect> {
    let errors = class.incidents(errors);
    let mut rows = Vec::new();
    for failures in errors.iter().rev().flat_map(|symptom| symptom.failures.clone()) {
        failures.add_to(&mut rows);
    }
    let main = rows.iter().max_by_key(|row| row.count)?;
    let ErrorExplanation { cause, advice, .. } = explanation(class.error);
    let (cause, advice) =
        class.error_cause.and_then(specific_explanation).unwrap_or((cause, advice));
    let occurrences = errors.iter().map(|symptom| Occurrence::of(symptom.period)).collect();
    let mut suspect = Suspect::new(class.kind(), main.who.clone(), occurrences);
    suspect.description = format!("{cause}: {}", describe_errors(context, &errors, main, &rows));
    suspect.subject = cause.to_owned();
    suspect.advice = advice.into();
    if context.etcd().is_some() && class.error == ErrorKind::Mistake {
        suspect.add_sentence(
            "etcd has this code for a request that is too large, lacks a user, or is invalid.",
        );
        suspect.advice = Advice::from([
            "Look for the whole error in the clients' logs, because etcd's metrics lack its text.",
            "After \"request is too large\", split the value, or raise --max-request-bytes on all \
             members. After \"too many operations\", split the transaction, or raise \
             --max-txn-ops.",
            "After \"user name is empty\", give that client a user and its password.",
        ]);
    }
    if class.error == ErrorKind::FutureRevision {
        rollbacks::explain(context, &mut suspect);
    }
    let learner = context.peers().find(|(rank, peer)| *rank == errors[0].member && peer.is_learner);
    if let Some((_, peer)) = learner.filter(|_| class.error == ErrorKind::Learner) {
        let promote = format!("etcdctl member promote {:x}", peer.id);
        suspect
            .advice
            .push_step(format!("If the learner should vote, run `{promote}` at a voter."));
    }
    if class.error == ErrorKind::Denied && !main.who.is_empty() {
        let look = format!("etcdctl user get --detail {}", shell_argument(&main.who));
        suspect.advice.prepend_step(format!("See the roles of that user with `{look}`."));
    }
    // The operator has asked for these errors by setting a limit, so they must not page anyone.
    if class.error == ErrorKind::Limited {
        let harm = symptoms::words(context, &errors);
        return Some(Suspect { impact: harm, severity: Some(Severity::Warning), ..suspect });
    }
    Some(Suspect { symptoms: errors, fits_a_symptom: true, ..suspect })
}

/// One suspect for each class of `errors`. An `expected` client must not hide the others.
pub fn suspects(
    context: &Context,
    errors: Vec<Symptom>,
    expected: &[ExpectedTrouble],
) -> Vec<Suspect> {
    let mut classes = BTreeMap::<_, Vec<Symptom>>::new();
    for symptom in errors {
        let failures = symptom.failures.as_ref().expect("it is no delay");
        let class = ErrorClass::of(failures);
        let is_expected = is_expected_trouble(expected, class.kind(), &failures.who.clone().into());
        classes.entry((class, is_expected)).or_default().push(symptom);
    }
    let found = classes
        .into_iter()
        .filter_map(|((class, _), all)| error_class_suspect(context, class, all));
    let mut found = Vec::from_iter(found);
    fold_old_tokens(&mut found);
    found
}

/// Merges token errors into the suspect for a wrong password, because a new password also
/// invalidates the tokens of the old one. Token errors at any other time have a cause of their own.
fn fold_old_tokens(found: &mut Vec<Suspect>) {
    let Some(cause) = found.iter().position(|it| it.kind == Kind::WrongPassword) else { return };
    let refused = found[cause].span().widened(MAX_INCIDENT_GAP, MAX_INCIDENT_GAP);
    let is_effect =
        |it: &Suspect| it.kind == Kind::InvalidToken && it.span().joined(refused) == refused;
    if let Some(effect) = found.iter().position(is_effect) {
        let symptoms = std::mem::take(&mut found[effect].symptoms);
        found[cause].symptoms.extend(symptoms);
        found.remove(effect);
    }
}
