//! `datagrams.jsonl` in a run's directory: one line for each datagram that the simulator read or
//! sent. It is used to infer a lexicon, and to repeat the analysis with a corrected one.

use std::fs::File;
use std::io::{self, BufReader};
use std::path::{Path, PathBuf};

use laconic_raft::{Member, Micros};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;

use super::lines::lines;
use crate::Fate;

/// The file's name in a run's directory.
pub const FILE: &str = "datagrams.jsonl";

/// A datagram, and what became of it.
#[derive(Clone, Debug)]
pub struct Datagram {
    /// When the simulator read it or, of a client's request, sent it.
    pub at: Micros,
    /// The replica that sent it; `None`: a client did.
    pub from: Option<Member>,
    /// Its receivers among the replicas, each with its fate. Empty: it goes to a client.
    pub to: Vec<(Member, Fate)>,
    /// Its length, in bytes.
    pub bytes: u32,
    /// Its content; null if it is not JSON.
    pub body: Value,
}

/// A line of the file.
#[derive(Deserialize, Serialize)]
struct Line<'a> {
    at_us: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    from: Option<u8>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    to: Vec<(u8, String)>,
    bytes: u32,
    #[serde(borrow)]
    datagram: &'a RawValue,
}

/// A datagram as a line of the file, with its line end.
pub fn line(at: Micros, from: Option<Member>, to: &[(Member, Fate)], datagram: &[u8]) -> String {
    let null = RawValue::NULL;
    let text = std::str::from_utf8(datagram).unwrap_or_default();
    let one_line = !text.contains('\n');
    let raw: &RawValue = serde_json::from_str(text).ok().filter(|_| one_line).unwrap_or(null);
    let line = Line {
        at_us: at.0,
        from: from.map(|member| member.0),
        to: to.iter().map(|(member, fate)| (member.0, fate.name().to_owned())).collect(),
        bytes: datagram.len() as u32,
        datagram: raw,
    };
    match serde_json::to_string(&line) {
        Ok(line) => line + "\n",
        Err(error) => unreachable!("numbers and checked JSON: {error}"),
    }
}

/// Why a run's datagrams cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum DatagramsError {
    /// The system reported an error.
    #[error("{path}: {source}")]
    Io {
        /// The file's path.
        path: PathBuf,
        /// The error.
        source: io::Error,
    },
    /// The directory has no datagrams: it is a run of Laconic's own replicas, or from an older
    /// version.
    #[error("{0}: has no datagrams: only runs of other programs keep them (sim --real --replica)")]
    None(PathBuf),
    /// A line is malformed.
    #[error("{path}: line {line}: {reason}")]
    Line {
        /// The file's path.
        path: PathBuf,
        /// The line's number, from 1.
        line: usize,
        /// What is wrong with it.
        reason: String,
    },
}

/// Reads the datagrams of the run in `directory`. If the last line was cut off, it is left out.
///
/// # Errors
/// If the file is missing, unreadable or malformed.
pub fn read(directory: &Path) -> Result<Vec<Datagram>, DatagramsError> {
    let path = directory.join(FILE);
    let file = match File::open(&path) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Err(DatagramsError::None(directory.to_owned()));
        }
        Err(source) => return Err(DatagramsError::Io { path, source }),
    };
    let mut datagrams = Vec::new();
    for (line, text) in (1..).zip(lines(BufReader::new(file))) {
        let text = text.map_err(|source| DatagramsError::Io { path: path.clone(), source })?;
        if !text.ends_with('\n') {
            break;
        }
        let reason = |reason: String| DatagramsError::Line { path: path.clone(), line, reason };
        let read: Line<'_> = serde_json::from_str(&text).map_err(|e| reason(e.to_string()))?;
        let fate = |name: &str| Fate::ALL.into_iter().find(|fate| fate.name() == name);
        let to = read.to.iter().filter_map(|(to, name)| Some((Member(*to), fate(name)?)));
        datagrams.push(Datagram {
            at: Micros(read.at_us),
            from: read.from.map(Member),
            to: to.collect(),
            bytes: read.bytes,
            body: serde_json::from_str(read.datagram.get()).unwrap_or_default(),
        });
    }
    Ok(datagrams)
}

/// Whether the program omits numbers that are 0, as Go's `omitempty` does: then no replica ever
/// says 0.
pub fn omits_zeros(datagrams: &[Datagram]) -> bool {
    let between = datagrams.iter().filter(|sent| sent.from.is_some() && !sent.to.is_empty());
    let mut values =
        between.filter_map(|sent| sent.body.as_object()).flat_map(|body| body.values());
    !values.any(|value| value.as_f64() == Some(0.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_datagram_comes_back_and_what_is_no_json_is_null() {
        let directory = tempfile::tempdir().unwrap();
        let to = [(Member(1), Fate::Delivered), (Member(2), Fate::Dropped)];
        let lines = [
            line(Micros(5), Some(Member(0)), &to, br#"{"type":"x","n":1.50}"#),
            line(Micros(6), None, &to[..1], b"{\n}"),
            line(Micros(7), Some(Member(1)), &[], b"\xff"),
            "{\"at_us\":8,".to_owned(),
        ];
        std::fs::write(directory.path().join(FILE), lines.concat()).unwrap();
        let read = read(directory.path()).unwrap();
        assert_eq!(read.len(), 3);
        let envelope = (read[0].at, read[0].from, &read[0].to[..]);
        assert_eq!(envelope, (Micros(5), Some(Member(0)), &to[..]));
        assert_eq!((read[0].bytes, &read[0].body["type"]), (21, &Value::from("x")));
        assert!(read[1].body.is_null() && read[2].body.is_null() && read[2].to.is_empty());
        let error = super::read(Path::new("/no/such/run")).unwrap_err().to_string();
        assert!(error.contains("has no datagrams"), "{error}");
    }
}
