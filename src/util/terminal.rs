//! A report for the terminal: at most 80 columns, with bars, and styles that the printer may strip.

use anstyle::{AnsiColor, Style};
use textwrap::core::display_width;

use crate::blocks::{Block, Table};
use crate::columns::aligned;
use crate::words::{KEPT_SPACE, wrap};

/// Columns that every terminal has.
const WIDTH: usize = 80;
/// The maximum number of columns of a bar.
const WIDEST_BAR: usize = 20;

/// The blocks as text. Its only control characters are line feeds and our own ANSI styles.
pub fn text(blocks: &[Block]) -> String {
    let mut out = String::new();
    for block in blocks {
        match &block.printable() {
            Block::Heading(words) => {
                let style = Style::new().bold();
                out += &format!("\n{style}{words}{style:#}\n");
            }
            Block::Paragraph(words) => out += &wrap(words, WIDTH, "  ", "  "),
            Block::List(items) => items.iter().for_each(|item| out += &list_item(item)),
            Block::Table(table) => write_table(&mut out, table),
        }
    }
    out
}

/// An item of a list. A command in backticks stays on one line, so that it can be pasted. Further
/// lines of the item are numbered steps.
fn list_item(item: &str) -> String {
    let mut parts = Vec::from_iter(item.split('`').map(str::to_owned));
    let closed = parts.len() - 1;
    for command in parts[..closed].iter_mut().skip(1).step_by(2) {
        *command = command.replace(' ', KEPT_SPACE);
    }
    let item = parts.join("`");
    let mut lines = item.split('\n');
    let mut out = wrap(lines.next().unwrap_or_default(), WIDTH, "  - ", "    ");
    out.extend(lines.map(|step| wrap(step, WIDTH, "    ", "       ")));
    out
}

fn write_table(out: &mut String, table: &Table) {
    let head: Vec<String> = table.head.iter().map(|cell| (*cell).to_owned()).collect();
    let lines = aligned(&Vec::from_iter([&head].into_iter().chain(&table.rows)), table.left);
    let Some((head, rows)) = lines.split_first() else { return };
    let width = lines.iter().map(|line| display_width(line)).max().unwrap_or_default();
    let room = WIDTH.saturating_sub(width + 4).min(WIDEST_BAR);
    let most = table.bars.iter().flatten().copied().fold(0.0, f64::max);
    let (dimmed, color) =
        (Style::new().dimmed(), Style::new().fg_color(Some(AnsiColor::Cyan.into())));

    *out += &format!("  {dimmed}{head}{dimmed:#}\n");
    for (place, row) in rows.iter().enumerate() {
        let bar = table.bars.as_ref().and_then(|bars| bars.get(place)).copied().unwrap_or(0.0);
        let length = if most > 0.0 { (bar / most * room as f64).round() as usize } else { 0 };
        *out += &if length == 0 {
            format!("  {row}\n")
        } else {
            let gap = " ".repeat(width - display_width(row) + 2);
            format!("  {row}{gap}{color}{}{color:#}\n", "\u{2588}".repeat(length))
        };
    }
}
