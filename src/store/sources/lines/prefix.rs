//! Reads what journalctl, kubectl, Compose, Talos or a container runtime has put before a line.

use std::net::IpAddr;

use laconic_raft::Micros;

use super::times::{is_date, is_month, parse_time, time_without_year};

/// The words that occur in the prefixes of all members, and so identify none.
const GENERIC_WORDS: [&str; 7] = ["stderr", "stdout", "F", "P", "UTC", "AM", "PM"];
const WEEKDAYS: [&str; 7] = ["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"];
/// A prefix has at most this many words.
const MAX_WORDS: usize = 10;

/// The text before a line.
#[derive(Clone, Copy)]
pub struct Prefix<'a>(pub &'a str);

fn is_address(word: &str) -> bool {
    word.trim_end_matches(':').parse::<IpAddr>().is_ok()
}

/// The program in a tag of the journal, such as `etcd[812]:`.
fn program_in(word: &str) -> Option<&str> {
    if matches!(word, "etcd:" | "kernel:") {
        return word.strip_suffix(':');
    }
    let (program, process) = word.strip_suffix("]:")?.split_once('[')?;
    process.parse::<u32>().is_ok().then_some(program)
}

impl<'a> Prefix<'a> {
    /// Splits a line whose format does not mark its beginning into the prefix and the rest.
    pub fn split(text: &'a str) -> (Prefix<'a>, &'a str) {
        let (mut end, mut place) = (0, 0);
        let mut has_program = false;
        for piece in text.split_inclusive([' ', '\t']).take(4 * MAX_WORDS) {
            let word = piece.trim_end();
            // Dates, addresses and the like can also occur in the message, so they extend the
            // prefix only if they follow it directly.
            let continues = place == end
                && (is_date(word)
                    || GENERIC_WORDS.contains(&word)
                    || is_address(word)
                    || word.starts_with("[pod/"));
            place += piece.len();
            has_program |= program_in(word).is_some();
            if continues || (word == "|" && !has_program) || program_in(word).is_some() {
                end = place;
            }
        }

        // The word `panic: ` marks the beginning of the message, whatever stands before it.
        if !has_program {
            end = text.find("panic: ").unwrap_or(end);
        }
        (Prefix(&text[..end]), text[end..].trim())
    }

    fn words(self) -> impl Iterator<Item = &'a str> {
        self.0.split([' ', '\t', '"', ',', '|']).filter(|it| !it.is_empty()).take(MAX_WORDS)
    }

    /// The program that the journal names.
    pub fn program(self) -> Option<&'a str> {
        self.words().filter_map(program_in).last()
    }

    /// The words of the prefix that distinguish one member from another. Times, counters and
    /// process IDs do not.
    pub fn names(self) -> Vec<&'a str> {
        let name = |word: &'a str| {
            if let Some(pod) = word.strip_prefix("[pod/") {
                return pod.strip_suffix(']');
            }
            // grep puts the file's name before a colon.
            let word =
                program_in(word).unwrap_or(word).trim_matches(|it: char| !it.is_alphanumeric());
            let name = if is_address(word) { word } else { word.split(':').next()? };
            let is_time = is_date(name) || is_month(name) || WEEKDAYS.contains(&name);
            let is_word =
                name.contains(char::is_alphabetic) && !is_time && !GENERIC_WORDS.contains(&name);
            (is_word || is_address(name)).then_some(name)
        };

        // A prefix that ends like a shell prompt names no member. A terminal shows the prompt
        // before the next line of a background program.
        let is_prompt = self.0.trim_end().ends_with(['$', '#', '%']);
        // Nor does the end of another line, with which a paste can begin.
        if is_prompt || self.0.trim_end().ends_with('}') {
            return Vec::new();
        }

        // Recognise a month's name by the day and the time that follow it, because journalctl
        // writes it in the machine's language.
        let mut date = self.words().skip(1);
        let has_day = date.next().is_some_and(|day| day.parse::<u8>().is_ok());
        let has_month = has_day && date.next().is_some_and(|clock| clock.contains(':'));
        self.words().skip(has_month.into()).filter_map(name).collect()
    }

    /// The prefix's time, if that has a year.
    pub fn time(self) -> Option<Micros> {
        let words = Vec::from_iter(self.words());
        let of_journal = |word: &str| word.parse().ok().filter(|_| word.len() == 16).map(Micros);
        let in_one_word = words.iter().find_map(|it| parse_time(it).or_else(|| of_journal(it)));
        let mut pairs = words.windows(2).filter(|pair| is_date(pair[0]));
        in_one_word.or_else(|| pairs.find_map(|pair| parse_time(&pair.join("T"))))
    }

    /// The prefix's time in the journal's usual form, such as `Jan 31 09:41:07`.
    pub fn time_without_year(self) -> Option<Micros> {
        let words = Vec::from_iter(self.words());
        words.windows(3).find_map(|date| time_without_year(date[0], date[1], date[2]))
    }
}
