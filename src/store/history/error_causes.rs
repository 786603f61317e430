//! Classifies an error by its text.
//!
//! These texts come from the kernel, from a TLS library, or from members of any version, so they
//! have no type. This is the only place that searches them. Anonymized evidence keeps the phrases
//! that are searched for.

/// A cause that the text of an error shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ErrorCause {
    /// The two ends of a call are in different clusters.
    ClusterMismatch,
    /// Several members have lost their stored terms and wait for each other. The text says how to
    /// end the wait.
    TermRecoveryDeadlock,
    /// A member is too old for a feature that its cluster has used.
    OldVersion,
    /// A request had no user.
    NoUser,
    /// A transaction had too many operations.
    TooManyOperations,
    /// A certificate has expired.
    ExpiredCertificate,
    /// A certificate is not valid yet.
    CertificateNotYetValid,
    /// The other end does not trust the CA of this end's certificate.
    OwnAuthorityRejected,
    /// The other end rejects this end's certificate for another reason.
    OwnCertificateRejected,
    /// The other end's certificate is not meant for its use.
    WrongKeyUsage,
    /// The other end's certificate is invalid or missing.
    BadCertificate,
    /// Only one end uses TLS.
    WrongScheme,
    /// The TLS handshake failed in another way.
    Handshake,
    /// A host name does not resolve.
    Dns,
    /// A file system has no inode left.
    NoInode,
    /// The file system has no space left.
    NoSpace,
    /// A member has called another, and reached a third.
    WrongMember,
    /// A URL leads to no process, or to the wrong member.
    Misdirected,
}

/// The phrases that identify each cause. The first one that a text contains decides. Members of all
/// versions use the phrases for [`ErrorCause::ClusterMismatch`] when they refuse each other, so
/// those must not change.
const PHRASES: [(&str, ErrorCause); 35] = [
    ("called one of cluster", ErrorCause::ClusterMismatch),
    ("has separated these", ErrorCause::ClusterMismatch),
    ("started from different states", ErrorCause::ClusterMismatch),
    ("cluster ID mismatch", ErrorCause::ClusterMismatch),
    ("have lost their terms, and wait for each other", ErrorCause::TermRecoveryDeadlock),
    ("each member must be newer than", ErrorCause::OldVersion),
    ("every member needs a newer Laconic", ErrorCause::OldVersion),
    ("user name is empty", ErrorCause::NoUser),
    ("too many operations", ErrorCause::TooManyOperations),
    ("certificate expired", ErrorCause::ExpiredCertificate),
    ("certificate not valid yet", ErrorCause::CertificateNotYetValid),
    ("fatal alert: UnknownCA", ErrorCause::OwnAuthorityRejected),
    ("fatal alert: Certificate", ErrorCause::OwnCertificateRejected),
    ("fatal alert: BadCertificate", ErrorCause::OwnCertificateRejected),
    ("fatal alert: UnsupportedCertificate", ErrorCause::OwnCertificateRejected),
    ("remote error: tls", ErrorCause::OwnCertificateRejected),
    ("extended key usage", ErrorCause::WrongKeyUsage),
    ("incompatible key usage", ErrorCause::WrongKeyUsage),
    ("x509:", ErrorCause::BadCertificate),
    ("provide a certificate", ErrorCause::BadCertificate),
    ("not look like a TLS handshake", ErrorCause::WrongScheme),
    ("invalid peer certificate", ErrorCause::BadCertificate),
    ("no certificates", ErrorCause::BadCertificate),
    ("plaintext", ErrorCause::WrongScheme),
    ("fatal alert", ErrorCause::Handshake),
    ("certificate", ErrorCause::Handshake),
    ("failed to lookup", ErrorCause::Dns),
    ("no such host", ErrorCause::Dns),
    ("no free inode", ErrorCause::NoInode),
    ("No space left", ErrorCause::NoSpace),
    ("no space left", ErrorCause::NoSpace),
    ("quota exceeded", ErrorCause::NoSpace),
    ("reached member", ErrorCause::WrongMember),
    ("refused", ErrorCause::Misdirected),
    ("another member", ErrorCause::Misdirected),
];

fn find(text: &str) -> Option<(&'static str, ErrorCause)> {
    PHRASES.into_iter().find(|(phrase, _)| text.contains(phrase))
}

impl ErrorCause {
    /// The cause that `text` shows, if any.
    pub fn of(text: &str) -> Option<ErrorCause> {
        find(text).map(|(_, sign)| sign)
    }

    /// The phrase in `text` that identifies its cause.
    pub(crate) fn phrase_in(text: &str) -> Option<&'static str> {
        find(text).map(|(phrase, _)| phrase)
    }

    /// Whether a certificate or a CA is the likely cause.
    pub const fn is_about_certificates(self) -> bool {
        matches!(
            self,
            ErrorCause::ExpiredCertificate
                | ErrorCause::CertificateNotYetValid
                | ErrorCause::OwnAuthorityRejected
                | ErrorCause::OwnCertificateRejected
                | ErrorCause::WrongKeyUsage
                | ErrorCause::BadCertificate
                | ErrorCause::Handshake
        )
    }
}

#[test]
fn no_phrase_is_hidden_by_an_earlier_one() {
    for (phrase, sign) in PHRASES {
        assert_eq!(find(phrase), Some((phrase, sign)));
    }
}
