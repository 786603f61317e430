//! What a document is made of: headings, sentences, lists and tables.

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

/// A table without bars.
pub fn table(head: &[&'static str], left: usize, rows: Vec<Vec<String>>) -> Block {
    Block::Table(Table { head: head.to_vec(), rows, left, bars: None })
}
