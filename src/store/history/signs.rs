//! Tells what an error's text means.
//!
//! These texts come from the kernel, from a TLS library, or from members of any version, so they
//! have no type. This is the only place that searches them. Hidden evidence keeps these phrases.

/// A cause that the text of an error shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Sign {
    /// The two ends of a call are in different clusters.
    Split,
    /// Several members have lost their terms. The text says what ends their wait.
    Stalemate,
    /// A member is too old for a feature that its cluster has used.
    OldVersion,
    /// A request had no user.
    NoUser,
    /// A transaction had too many operations.
    TooManyOperations,
    /// A certificate has expired.
    ExpiredCertificate,
    /// A certificate is not valid yet.
    EarlyCertificate,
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
    /// It has no space left.
    NoSpace,
    /// A member has called another, and reached a third.
    WrongMember,
    /// A URL leads to no process, or to the wrong member.
    Misdirected,
}

/// The first phrase that a text contains decides. Members of all versions refuse each other with
/// the phrases of a split, so those must not change.
const PHRASES: [(&str, Sign); 35] = [
    ("called one of cluster", Sign::Split),
    ("has separated these", Sign::Split),
    ("started from different states", Sign::Split),
    ("cluster ID mismatch", Sign::Split),
    ("have lost their terms, and wait for each other", Sign::Stalemate),
    ("each member must be newer than", Sign::OldVersion),
    ("every member needs a newer Laconic", Sign::OldVersion),
    ("user name is empty", Sign::NoUser),
    ("too many operations", Sign::TooManyOperations),
    ("certificate expired", Sign::ExpiredCertificate),
    ("certificate not valid yet", Sign::EarlyCertificate),
    ("fatal alert: UnknownCA", Sign::OwnAuthorityRejected),
    ("fatal alert: Certificate", Sign::OwnCertificateRejected),
    ("fatal alert: BadCertificate", Sign::OwnCertificateRejected),
    ("fatal alert: UnsupportedCertificate", Sign::OwnCertificateRejected),
    ("remote error: tls", Sign::OwnCertificateRejected),
    ("extended key usage", Sign::WrongKeyUsage),
    ("incompatible key usage", Sign::WrongKeyUsage),
    ("x509:", Sign::BadCertificate),
    ("provide a certificate", Sign::BadCertificate),
    ("not look like a TLS handshake", Sign::WrongScheme),
    ("invalid peer certificate", Sign::BadCertificate),
    ("no certificates", Sign::BadCertificate),
    ("plaintext", Sign::WrongScheme),
    ("fatal alert", Sign::Handshake),
    ("certificate", Sign::Handshake),
    ("failed to lookup", Sign::Dns),
    ("no such host", Sign::Dns),
    ("no free inode", Sign::NoInode),
    ("No space left", Sign::NoSpace),
    ("no space left", Sign::NoSpace),
    ("quota exceeded", Sign::NoSpace),
    ("reached member", Sign::WrongMember),
    ("refused", Sign::Misdirected),
    ("another member", Sign::Misdirected),
];

fn find(text: &str) -> Option<(&'static str, Sign)> {
    PHRASES.into_iter().find(|(phrase, _)| text.contains(phrase))
}

impl Sign {
    /// What `text` shows, if anything.
    pub fn of(text: &str) -> Option<Sign> {
        find(text).map(|(_, sign)| sign)
    }

    /// The part of `text` that has its sign.
    pub(crate) fn phrase_in(text: &str) -> Option<&'static str> {
        find(text).map(|(phrase, _)| phrase)
    }

    /// Whether a certificate or a CA is the likely cause.
    pub const fn is_about_certificates(self) -> bool {
        matches!(
            self,
            Sign::ExpiredCertificate
                | Sign::EarlyCertificate
                | Sign::OwnAuthorityRejected
                | Sign::OwnCertificateRejected
                | Sign::WrongKeyUsage
                | Sign::BadCertificate
                | Sign::Handshake
        )
    }
}

#[test]
fn no_phrase_is_hidden_by_an_earlier_one() {
    for (phrase, sign) in PHRASES {
        assert_eq!(find(phrase), Some((phrase, sign)));
    }
}
