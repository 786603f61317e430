//! A log, message by message.

use std::io::{self, BufRead};

use laconic_raft::Micros;
use laconic_util::text_file::read_line;

use super::describe::{Description, Found, begin, find, is_entry};
use super::groups::group_in;
use super::time::TimeReader;
use super::unwrap::{Unwrapped, unwrap};

/// No line with a message is longer: etcd's library puts 1 MB into one.
const MAX_LINE_BYTES: usize = 1 << 24;

/// A message that a log describes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Logged {
    /// When, as the log has it.
    pub at: Micros,
    /// The group of members that it is about, if the log names one.
    pub group: Option<String>,
    /// What the log says of it.
    pub description: Description,
}

/// A log that is being read.
#[derive(Debug)]
pub struct Log<R> {
    input: R,
    line: Vec<u8>,
    times: TimeReader,
    /// The latest message, and whether its entries go on in the next lines.
    latest: Option<(Logged, bool)>,
    /// The indentation of the line that began the current list of unsent replies.
    unsent: Option<usize>,
}

impl<R: BufRead> Log<R> {
    /// Reads `input`. `times` knows what the times of this log look like, if it was read before.
    pub fn new(input: R, times: TimeReader) -> Log<R> {
        Log { input, line: Vec::new(), times, latest: None, unsent: None }
    }

    /// The tracked state of the log's times now.
    pub fn times(self) -> TimeReader {
        self.times.anew()
    }

    /// The next message; `None` at the end.
    ///
    /// # Errors
    /// If the log cannot be read.
    pub fn next_message(&mut self) -> io::Result<Option<Logged>> {
        loop {
            self.line.clear();
            if !read_line(&mut self.input, &mut self.line, MAX_LINE_BYTES)? {
                return Ok(self.latest.take().map(|(message, _)| message));
            }
            let line = std::mem::take(&mut self.line);
            let next = self.read(&String::from_utf8_lossy(&line));
            self.line = line;
            if let Some(next) = next
                && let Some((message, _)) = self.latest.replace(next)
            {
                return Ok(Some(message));
            }
        }
    }

    /// The message that a line begins, and whether more lines belong to it.
    fn read(&mut self, line: &str) -> Option<(Logged, bool)> {
        let line = line.trim_end();
        let Some(Unwrapped { text, around }) = unwrap(line, |text| Some(begin(text)?.0)) else {
            match &mut self.latest {
                Some((message, true)) if is_entry(line) => message.description.entries += 1,
                _ => self.times.pass(line),
            }
            return None;
        };
        let Found { description, place: (begin, end), goes_on, has_answers } = find(&text)?;
        let around = || around.iter().map(String::as_str).chain([&text[..begin], &text[end..]]);
        let at = self.times.read_parts(around());
        let indent = begin - text[..begin].trim_end_matches(' ').len();
        if self.unsent.is_some_and(|outer| indent >= outer + 2) {
            return None;
        }
        self.unsent = has_answers.then_some(indent);
        let group = group_in(around());
        description.is_sent().then_some((Logged { at, group, description }, goes_on))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Vec<(u64, u32)> {
        let mut log = Log::new(text.as_bytes(), TimeReader::default());
        let next = || log.next_message().unwrap();
        std::iter::from_fn(next).map(|found| (found.at.0, found.description.entries)).collect()
    }

    #[test]
    fn entries_with_lines_of_their_own_belong_to_the_message_before() {
        let text = "00:00:01 1->2 MsgApp Term:2 Log:2/1 Entries:[\n  \
                    2/2 EntryNormal \"23:59:59\"\n  2/3 EntryNormal \"put\"\n]\n\
                    00:00:02 x\n1->3 MsgApp Term:2 Log:2/1\n  2/3 EntryNormal\n";
        assert_eq!(read(text), [(1_000_000, 2), (2_000_000, 0)]);
        let collected = text.replace('\n', "\nMar 04 00:00:01 host demo[8]: ");
        assert_eq!(read(&collected).iter().map(|found| found.1).collect::<Vec<_>>(), [2, 0]);
        let json = |line: &str| serde_json::json!({ "log": line.to_owned() + "\n" }).to_string();
        let docker: Vec<String> = text.lines().map(json).collect();
        assert_eq!(read(&docker.join("\r\n")), [(1_000_000, 2), (2_000_000, 0)]);
        let whole = serde_json::json!({ "msg": text.split("00:00:02").next() }).to_string();
        assert_eq!(read(&whole), [(1_000_000, 2)]);
    }

    #[test]
    fn answers_that_wait_for_a_disk_are_not_sent_yet() {
        let text = "1->2 MsgApp Term:2 Log:2/1\n\
                    1->AppendThread MsgStorageAppend Term:2 Log:2/5 Commit:4 Responses:[\n  \
                    1->3 MsgAppResp Term:2 Log:0/5\n  \
                    AppendThread->1 MsgStorageAppendResp Term:2\n]\n\
                    1->3 MsgAppResp Term:2 Log:0/5\n";
        assert_eq!(read(text).len(), 2);
    }
}
