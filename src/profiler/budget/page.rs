//! A document with charts as one HTML file that loads nothing and has no scripts. Every text is
//! inserted as text.

use laconic_util::blocks::{Block, Table};

use super::charts::{self, Chart};
use super::markup::escaped;

const HEAD: &str = "<!doctype html>
<html lang=\"en\">
<head>
<meta charset=\"utf-8\">
<meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">
<meta http-equiv=\"Content-Security-Policy\"
  content=\"default-src 'none'; style-src 'unsafe-inline'\">
<title>{{title}}</title>
<style>
{{style}}</style>
</head>
<body>
";

/// The style of every page.
pub fn style() -> String {
    [charts::colours().as_str(), include_str!("assets/page.css"), charts::STYLE].concat()
}

/// One HTML file with these charts first and these blocks below them.
pub fn page(title: &str, charts: &[Chart], blocks: &[Block]) -> String {
    page_below(title, &String::from_iter(charts.iter().map(section_of_chart)), blocks)
}

/// One HTML file with these blocks below the elements in `top`.
pub fn page_below(title: &str, top: &str, blocks: &[Block]) -> String {
    let heading = escaped(title);
    let parts = blocks.chunk_by(|_, next| !matches!(next, Block::Heading(_)));
    let blocks: String =
        parts.map(|part| format!("<section>\n{}</section>\n", elements(part))).collect();
    HEAD.replace("{{title}}", &heading).replace("{{style}}", &style())
        + &format!("<header><div><h1>{heading}</h1></div></header>\n")
        + &format!("<main>\n{top}{blocks}</main>\n</body>\n</html>\n")
}

/// The blocks as elements, one after the other.
pub fn elements(blocks: &[Block]) -> String {
    blocks.iter().map(block).collect()
}

fn section_of_chart(chart: &Chart) -> String {
    format!("<section><h2>{}</h2>\n{}</section>\n", escaped(&chart.title), chart.html())
}

fn block(block: &Block) -> String {
    match block {
        Block::Heading(words) => format!("<h2>{}</h2>\n", escaped(words)),
        Block::Paragraph(words) => format!("<p>{}</p>\n", escaped(words)),
        Block::List(items) => {
            let items: String =
                items.iter().map(|item| format!("<li>{}</li>", escaped(item))).collect();
            format!("<ul class=\"compact\">{items}</ul>\n")
        }
        Block::Table(rows) => table(rows),
    }
}

fn table(table: &Table) -> String {
    let row = |mark: &str, cells: &[String]| {
        let cells = cells.iter().enumerate().map(|(place, cell)| {
            let class = if place < table.left { " class=\"text\"" } else { "" };
            format!("<{mark}{class}>{}</{mark}>", escaped(cell))
        });
        format!("<tr>{}</tr>\n", cells.collect::<String>())
    };
    let head: Vec<String> = table.head.iter().map(|cell| (*cell).to_owned()).collect();
    let rows: String = table.rows.iter().map(|cells| row("td", cells)).collect();
    let head = row("th", &head);
    format!(
        "<div class=\"scroll\"><table><thead>{head}</thead><tbody>{rows}</tbody></table></div>\n"
    )
}
