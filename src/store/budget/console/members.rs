//! Each member with its disk, its CPU and its link to every other member.

use laconic_doctor::{Diagnosis, LinkRow, MemberRow, Resource};
use laconic_history::Evidence;
use laconic_util::words::{bytes, counted, number, percent, size, time};

use crate::console::markup::{Html, section, tag};
use crate::console::series::{Unit, ranks};
use crate::console::verdict::blame;

/// A figure in the table of members, with the details for its tooltip.
struct Chip {
    figure: String,
    details: String,
}

/// A time with two digits, because a table of five members has little room.
fn format_short_duration(us: u64) -> String {
    Unit::Micros.words(format!("{:.1e}", us as f64).parse().unwrap_or_default())
}

fn disk_chip(row: &MemberRow) -> Chip {
    let details = format!(
        "a sync of the log takes {}, and the longest took {}\nwrites {} a day at this rate",
        time(row.mean_sync_us as f64),
        time(row.longest_sync_us as f64),
        size(row.bytes_written_per_day),
    );
    match row.longest_sync_us {
        0 => Chip { figure: "idle".to_owned(), details },
        longest => Chip { figure: format_short_duration(longest), details },
    }
}

/// The cell for a member's CPU. A member that `is_held_back` uses little CPU, so its longest pause
/// says more.
fn cpu_chip(row: &MemberRow, is_held_back: bool) -> Chip {
    // Saved observations lack the CPU time.
    if row.cpu == 0.0 {
        return Chip { figure: "–".to_owned(), details: "not measured".to_owned() };
    }
    let pause = time(row.longest_pause_us as f64);
    Chip {
        figure: if is_held_back {
            format_short_duration(row.longest_pause_us)
        } else {
            number((row.cpu * 100.0).ceil(), 0) + " %"
        },
        details: format!("uses {} of one CPU\nits longest pause took {pause}", percent(row.cpu)),
    }
}

fn link(from: &str, LinkRow { to, is_open, figures: link }: &LinkRow) -> Chip {
    let [fastest, longest] =
        [link.fastest_probe_us, link.longest_probe_us].map(|us| time(us as f64));
    let mut lines = vec![
        format!("{from} to {to}"),
        format!("round trips from {fastest} to {longest}"),
        format!("{} sent, {} received", bytes(link.sent_bytes), bytes(link.received_bytes)),
        counted(link.tcp_retransmissions, "retransmission", "retransmissions"),
    ];
    if link.down_us > 0 {
        lines.push(format!("closed for {}", time(link.down_us as f64)));
        lines.push(link.error.clone());
    }
    let figure = match (is_open, link.longest_probe_us) {
        (false, _) => "closed".to_owned(),
        (true, 0) => "open".to_owned(),
        (true, longest) => format_short_duration(longest),
    };
    Chip { figure, details: lines.join("\n") }
}

struct Table<'a> {
    evidence: &'a Evidence,
    diagnosis: &'a Diagnosis,
    /// The rank of each row.
    ranks: Vec<u8>,
}

impl Table<'_> {
    /// The CSS class for the worst trouble that blames a resource for which `is_own` holds.
    fn blame(&self, is_own: impl Fn(&Resource) -> bool) -> Option<&'static str> {
        blame(self.diagnosis, |trouble| trouble.resources.iter().any(&is_own))
    }

    fn cell(key: String, chip: Chip, blame: Option<&str>) -> Html {
        // A sign marks the cell too, because colour alone must not carry the information.
        let (class, sign) =
            blame.map_or(("chip".to_owned(), ""), |it| (format!("chip blamed {it}"), "▲ "));
        let element = tag("span").class(class).with_tooltip(key, &chip.details);
        tag("td").with(element.with(format!("{sign}{}", chip.figure)))
    }

    fn link_cell(&self, row: &MemberRow, from: u8, to: u8) -> Html {
        let name = self.evidence.name_of(to);
        let Some(found) = row.links.iter().find(|link| link.to == name) else { return tag("td") };
        let pair = (from.min(to), from.max(to));
        let blame = self.blame(|it| matches!(it, Resource::Links(pairs) if pairs.contains(&pair)));
        Table::cell(format!("link-{from}-{to}"), link(&row.name, found), blame)
    }

    fn row(&self, rank: u8, row: &MemberRow) -> Html {
        let process = self.blame(|it| *it == Resource::Process(rank));
        let (class, sign) = match process {
            Some(tone) => (format!("role blamed {tone}"), "▲ "),
            None if row.role == "leader" => ("role leads".to_owned(), ""),
            None => ("role".to_owned(), ""),
        };
        let role = tag("span").class(class).with(sign).with(row.role);
        let name = tag("th").class("text").set("scope", "row").with(&*row.name).with(role);
        let line = tag("tr").with(name);
        let period = self.diagnosis.verdict.period;
        if self.evidence.member(rank).is_none_or(|member| member.during(period).is_empty()) {
            let absent = self.evidence.absent.iter().find(|absent| absent.rank == rank);
            let (figure, details) = match absent {
                Some(absent) => ("does not answer", absent.reason.as_str()),
                None => ("no history", "It did not run, or its history was not read."),
            };
            let chip = Chip { figure: figure.to_owned(), details: details.to_owned() };
            let cell = Table::cell(format!("absent-{rank}"), chip, process);
            return line.with(cell.set("colspan", self.ranks.len() + 2));
        }
        let of_disk = self.blame(|it| [Resource::Disk(rank), Resource::Reads(rank)].contains(it));
        let of_cpu =
            self.blame(|it| [Resource::Processor(rank), Resource::Applying(rank)].contains(it));
        let is_held_back =
            row.longest_pause_us > 0 && self.blame(|it| *it == Resource::Processor(rank)).is_some();
        line.with(Table::cell(format!("disk-{rank}"), disk_chip(row), of_disk))
            .with(Table::cell(format!("cpu-{rank}"), cpu_chip(row, is_held_back), of_cpu))
            .with_all(self.ranks.iter().map(|to| self.link_cell(row, rank, *to)))
    }
}

/// The table of members.
pub fn members(evidence: &Evidence, diagnosis: &Diagnosis) -> Html {
    let table = Table { evidence, diagnosis, ranks: ranks(evidence) };
    let links = diagnosis.member_states.iter().map(|row| format!("→ {}", row.name));
    let titles = ["disk".to_owned(), "CPU".to_owned()].into_iter().chain(links);
    let titles = titles.map(|title| tag("th").with(title));
    let head = tag("tr").with(tag("th").class("text").with("member")).with_all(titles);
    let rows = table.ranks.iter().zip(&diagnosis.member_states);
    let rows = tag("tbody").with_all(rows.map(|(rank, row)| table.row(*rank, row)));
    let table = tag("table").with(tag("thead").with(head)).with(rows);
    let section = section("Members", "the longest sync and round trips").class("members");
    section.with(tag("div").class("scroll").with(table))
}
