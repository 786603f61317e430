//! The few parts of certificates, keys and signatures that the TLS library does not hand out.

use laconic_util::dates;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::sign::Signer;
use yasna::models::{ObjectIdentifier, TaggedDerValue};
use yasna::{DERWriter, Tag, tags};

const COMMON_NAME: [u64; 4] = [2, 5, 4, 3];
const ECDSA_WITH_SHA256: [u64; 7] = [1, 2, 840, 10045, 4, 3, 2];
/// The positions of fields in a certificate, counted after its version.
const VALIDITY: usize = 3;
const SUBJECT: usize = 4;
const KEY_INFO: usize = 5;

/// The items of a sequence.
fn sequence_items(der: &[u8]) -> Option<Vec<Vec<u8>>> {
    yasna::parse_der(der, |it| it.collect_sequence_of(|part| part.read_der())).ok()
}

fn field(certificate: &CertificateDer, place: usize) -> Option<Vec<u8>> {
    let signed = sequence_items(sequence_items(certificate)?.first()?)?;
    // Version 1 is the default, so such a certificate leaves the field out.
    let has_version = signed.first()?.first() == Some(&0xA0);
    signed.into_iter().nth(place + usize::from(has_version))
}

/// The common name in `certificate`, which etcd takes as the name of a user.
pub fn common_name(certificate: &CertificateDer) -> Option<String> {
    let attributes = sequence_items(&field(certificate, SUBJECT)?)?.into_iter().flat_map(|set| {
        yasna::parse_der(&set, |it| it.collect_set_of(|part| part.read_der())).unwrap_or_default()
    });
    let mut names = attributes.filter_map(|attribute| {
        let read = |it: &mut yasna::BERReaderSeq| {
            Ok((it.next().read_oid()?, it.next().read_tagged_der()?))
        };
        let (kind, value) = yasna::parse_der(&attribute, |it| it.read_sequence(read)).ok()?;
        (*kind.components() == COMMON_NAME).then(|| String::from_utf8_lossy(value.value()).into())
    });
    // Go takes the last of several names too, so both stores see the same user.
    names.next_back()
}

/// When a certificate is valid, in seconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Validity {
    /// The first second.
    pub from: u64,
    /// The last second.
    pub until: u64,
}

/// Parses a time in a certificate, as seconds since 1970. An earlier time counts as 1970.
fn parse_unix_time(der: &[u8]) -> Option<u64> {
    let time = yasna::parse_der(der, |it| it.read_tagged_der()).ok()?;
    let digits = str::from_utf8(time.value()).ok()?;
    // Up to 2049, a year has two digits.
    let full = match digits.len() {
        13 if digits < "50" => format!("20{digits}"),
        13 => format!("19{digits}"),
        15 => digits.to_owned(),
        _ => return None,
    };
    Some(dates::parse_as("%Y%m%d%H%M%SZ", &full).unwrap_or_default().as_secs())
}

/// When `certificate` is valid.
pub fn validity(certificate: &CertificateDer) -> Option<Validity> {
    let [from, until] = &sequence_items(&field(certificate, VALIDITY)?)?[..] else { return None };
    Some(Validity { from: parse_unix_time(from)?, until: parse_unix_time(until)? })
}

/// The public key of `certificate`, with its algorithm.
pub fn key_info(certificate: &CertificateDer) -> Option<Vec<u8>> {
    field(certificate, KEY_INFO)
}

/// The key in `info` without its algorithm, which is the form that ring takes.
pub fn bare_key(info: &[u8]) -> Option<Vec<u8>> {
    Some(yasna::parse_der(sequence_items(info)?.get(1)?, |it| it.read_bitvec_bytes()).ok()?.0)
}

/// An ECDSA signature as two numbers of `width` bytes.
pub fn fixed_width(signature: &[u8], width: usize) -> Option<Vec<u8>> {
    let mut both = Vec::new();
    for number in sequence_items(signature)? {
        let number = yasna::parse_der(&number, |it| it.read_tagged_der()).ok()?;
        // DER drops leading zeros, and adds one before a high bit.
        let padded = [&vec![0; width], number.value()].concat();
        both.extend(&padded[padded.len() - width..]);
    }
    Some(both)
}

/// A certificate that says nothing but its key, and never expires. The key is for P-256.
pub fn self_signed(key_info: &[u8], signer: &dyn Signer) -> Option<CertificateDer<'static>> {
    let oid = |out: DERWriter, oid| out.write_oid(&ObjectIdentifier::from_slice(oid));
    let algorithm =
        yasna::construct_der(|out| out.write_sequence(|out| oid(out.next(), &ECDSA_WITH_SHA256)));
    let attribute = |out: DERWriter| {
        out.write_sequence(|out| {
            oid(out.next(), &COMMON_NAME);
            out.next().write_utf8_string("laconic");
        })
    };
    let name = yasna::construct_der(|out| {
        out.write_sequence(|out| out.next().write_set(|out| attribute(out.next())))
    });
    let time = |tag, text: &str| TaggedDerValue::from_tag_and_bytes(tag, text.into());
    let signed = yasna::construct_der(|out| {
        out.write_sequence(|out| {
            out.next().write_tagged(Tag::context(0), |version| version.write_u8(2));
            out.next().write_u8(1);
            out.next().write_der(&algorithm);
            out.next().write_der(&name);
            out.next().write_sequence(|out| {
                out.next().write_tagged_der(&time(tags::TAG_UTCTIME, "000101000000Z"));
                out.next().write_tagged_der(&time(tags::TAG_GENERALIZEDTIME, "99991231235959Z"));
            });
            out.next().write_der(&name);
            out.next().write_der(key_info);
        })
    });
    let signature = signer.sign(&signed).ok()?;
    let certificate = yasna::construct_der(|out| {
        out.write_sequence(|out| {
            out.next().write_der(&signed);
            out.next().write_der(&algorithm);
            out.next().write_bitvec_bytes(&signature, 8 * signature.len());
        })
    });
    Some(certificate.into())
}
