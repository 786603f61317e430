//! Aligns the tables in the terminal.

use comfy_table::{CellAlignment, Table, presets};

/// One line for each of `rows`, with two spaces between its columns, and none at its end. The first
/// `left` columns are flush left, and the others flush right.
pub fn aligned(rows: &[impl AsRef<[String]>], left: usize) -> Vec<String> {
    let mut table = Table::new();
    table.load_style(presets::NOTHING).add_rows(rows.iter().map(AsRef::as_ref));
    for column in table.column_iter_mut() {
        column.set_padding((0, 2));
        if column.index >= left {
            column.set_cell_alignment(CellAlignment::Right);
        }
    }
    table.lines().map(|line| line.trim_end().to_owned()).collect()
}

#[test]
fn columns_fit_the_widest_cell_as_a_terminal_shows_it() {
    let rows = [["name", "µs"], ["a", "12345"], ["日本", "1"]].map(|row| row.map(str::to_owned));
    assert_eq!(aligned(&rows, 1), ["name     µs", "a     12345", "日本      1"]);
    assert_eq!(aligned(&rows, 2), ["name  µs", "a     12345", "日本  1"]);
}
