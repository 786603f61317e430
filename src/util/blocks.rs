//! What a document is made of: headings, sentences, lists and tables.

use crate::text_file::printable;

/// A part of the document.
#[derive(Clone, Debug, PartialEq)]
pub enum Block {
    /// A heading.
    Heading(String),
    /// Sentences.
    Paragraph(String),
    /// Items, one below the other.
    List(Vec<String>),
    /// A table.
    Table(Table),
}

/// A table. Its first `left` columns are words, the others numbers.
#[derive(Clone, Debug, PartialEq)]
pub struct Table {
    /// The heading of each column.
    pub head: Vec<&'static str>,
    /// The cells, row by row.
    pub rows: Vec<Vec<String>>,
    /// How many columns of words come first.
    pub left: usize,
    /// For each row, the number to draw as a bar behind it; `None`: no bars.
    pub bars: Option<Vec<f64>>,
}

impl Block {
    /// This block with all control characters escaped. Only an item of a list keeps its line feeds,
    /// which separate its steps.
    pub fn printable(&self) -> Block {
        let steps = |item: &String| Vec::from_iter(item.split('\n').map(printable)).join("\n");
        let cells = |row: &Vec<String>| row.iter().map(|cell| printable(cell)).collect();
        match self {
            Block::Heading(words) => Block::Heading(printable(words)),
            Block::Paragraph(words) => Block::Paragraph(printable(words)),
            Block::List(items) => Block::List(items.iter().map(steps).collect()),
            Block::Table(table) => Block::Table(Table {
                rows: table.rows.iter().map(cells).collect(),
                ..table.clone()
            }),
        }
    }
}

/// A number with two decimals.
pub fn two(value: f64) -> String {
    format!("{value:.2}")
}

/// A number with two decimals, if there is one.
pub fn or_dash(value: Option<f64>) -> String {
    value.map_or("-".to_owned(), two)
}

/// A heading of these words.
pub fn heading(text: &str) -> Block {
    Block::Heading(text.to_owned())
}

/// A list below its `title`, or nothing if it is empty.
pub fn list(title: &str, items: Vec<String>) -> Vec<Block> {
    if items.is_empty() { Vec::new() } else { vec![heading(title), Block::List(items)] }
}

/// A table without bars.
pub fn table(head: &[&'static str], left: usize, rows: Vec<Vec<String>>) -> Block {
    Block::Table(Table { head: head.to_vec(), rows, left, bars: None })
}

/// A row as CSV. Cells that look like spreadsheet formulas are escaped.
pub fn csv_line(row: &[String]) -> String {
    let cell = |cell: &String| {
        let is_number = cell.parse::<f64>().is_ok();
        let is_formula = !is_number && cell.starts_with(['=', '+', '-', '@', '\t', '\r']);
        let mark = if is_formula { "'" } else { "" };
        format!("\"{mark}{}\"", cell.replace('"', "\"\""))
    };
    row.iter().map(cell).collect::<Vec<_>>().join(",") + "\r\n"
}

#[test]
fn a_formula_stays_text_in_a_spreadsheet() {
    let row = ["=1+1", "a \"b\"", "-3.5", "-", "@x"].map(str::to_owned);
    assert_eq!(csv_line(&row), "\"'=1+1\",\"a \"\"b\"\"\",\"-3.5\",\"'-\",\"'@x\"\r\n");
}
