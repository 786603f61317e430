//! Recognises archives and compressed files.

use infer::archive;

/// How a file is packed. It is displayed as the name of its tool.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display)]
#[strum(serialize_all = "lowercase")]
#[expect(missing_docs, reason = "each variant is the name of a format")]
pub enum Packing {
    Gzip,
    Zip,
    Xz,
    Zstd,
    Bzip2,
    Lz4,
    Tar,
}

impl Packing {
    /// The packing of the file that begins with `start`. A tar shows only after 262 bytes.
    pub fn of(start: &[u8]) -> Option<Packing> {
        let matchers: [(infer::Matcher, Packing); 7] = [
            (archive::is_gz, Packing::Gzip),
            (archive::is_zip, Packing::Zip),
            (archive::is_xz, Packing::Xz),
            (archive::is_zst, Packing::Zstd),
            (archive::is_bz2, Packing::Bzip2),
            (archive::is_lz4, Packing::Lz4),
            (archive::is_tar, Packing::Tar),
        ];
        matchers.into_iter().find(|(matches, _)| matches(start)).map(|(_, packing)| packing)
    }
}
