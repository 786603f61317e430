//! Explains kept datagrams as `laconic import` does.

use std::fs::File;
use std::path::{Path, PathBuf};

use flate2::read::GzDecoder;
use laconic_import::course::lines;
use laconic_import::hindsight::{Explained, explain};
use laconic_import::import::{Importer, Learnt};
use laconic_import::infer::{Inferred, Timing};
use laconic_import::lexicon::Lexicon;
use laconic_import::log::Line;
use laconic_import::symptoms::worst_first;
use laconic_raft::{Member, Micros};
use laconic_records::archive::datagram::{self, Datagram};
use laconic_records::{Fact, Record, SIMULATOR};

pub const REPLICAS: usize = 5;

/// The file `name` below this directory.
pub fn place(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(name)
}

/// The text in the packed file `name`.
pub fn unpacked(name: &str) -> String {
    std::io::read_to_string(GzDecoder::new(File::open(place(name)).unwrap())).unwrap()
}

/// The datagrams in the packed file `name`.
pub fn datagrams_in(name: &str) -> Vec<Datagram> {
    let run = tempfile::tempdir().unwrap();
    std::fs::write(run.path().join(datagram::FILE), unpacked(name)).unwrap();
    datagram::read(run.path()).unwrap()
}

/// What the datagrams of a run show: each line with its cause, and what was learnt of the program.
/// `killed` are the replicas that the simulator killed.
pub fn explained(
    datagrams: &[Datagram],
    lexicon: &Lexicon,
    killed: &[(Micros, Member)],
) -> (Vec<(Line, Option<Inferred>)>, Learnt) {
    let kill = |(at, member): &(Micros, Member)| {
        let fact = Fact::Killed { member: *member, by_itself: false };
        Line::Fact(Record { at: *at, source: SIMULATOR, fact })
    };
    let mut lines: Vec<Line> =
        killed.iter().map(kill).chain(lines(datagrams, lexicon, REPLICAS)).collect();
    lines.sort_by_key(Line::at);
    let Explained { causes, symptoms } = explain(&lines, REPLICAS);
    let mut importer =
        Importer::new(REPLICAS, Timing::READ_IN_TURN, false).in_words_of(lexicon.fields());
    let explained: Vec<(Line, Option<Inferred>)> = lines.into_iter().zip(causes).collect();
    for (line, cause) in &explained {
        importer.take_in(line.clone(), *cause, &mut ());
    }
    let mut learnt = importer.finish(&mut ());
    learnt.symptoms.extend(symptoms);
    worst_first(&mut learnt.symptoms);
    (explained, learnt)
}
