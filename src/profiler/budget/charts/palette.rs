//! Colours by name, each for a light and a dark page. The page gets them as variables that a theme
//! switches, a standalone picture as plain rules.

use std::collections::BTreeSet;

use laconic_util::words::spaced;

use super::super::report::BudgetReport;

/// Name, light colour, dark colour.
const PALETTE: [(&str, &str, &str); 24] = [
    ("page", "#f6f7f9", "#101317"),
    ("surface", "#ffffff", "#181c22"),
    ("soft", "#eef1f5", "#222831"),
    ("line", "#d9dee5", "#333a44"),
    ("ink", "#1b2027", "#e7eaee"),
    ("quiet", "#59626f", "#a3acb8"),
    ("accent", "#0b62a8", "#63b0f0"),
    ("on-accent", "#ffffff", "#0d1115"),
    ("good", "#1a7444", "#63c78d"),
    ("fair", "#9a5b00", "#f0b429"),
    ("bad", "#b3261e", "#ff8b7f"),
    // Causes: each has one colour in every chart.
    ("replicate", "#0072b2", "#3f9fe0"),
    ("resend", "#d55e00", "#f07a2b"),
    ("catch_up", "#e69f00", "#f0b429"),
    ("probe", "#b0568c", "#d98cb9"),
    ("heartbeat", "#4fa8d8", "#a6dcf7"),
    ("confirm", "#009e73", "#2cc295"),
    ("commit", "#b8a200", "#f0e442"),
    ("campaign", "#3b4250", "#f4f5f7"),
    ("retry", "#8a919c", "#88919d"),
    ("inquiry", "#7a5c2e", "#c9a66b"),
    // Colours for other things than causes.
    ("floor", "#59626f", "#a3acb8"),
    ("reference", "#8a919c", "#88919d"),
    ("cut", "#f6dcc7", "#4a3220"),
];

/// The colour of a cause. Another program's messages may have no cause, and are then grey.
pub fn colour(cause: &str) -> &str {
    if PALETTE.iter().any(|(known, ..)| *known == cause) { cause } else { "reference" }
}

/// The variables and rules of a page, whose theme may change.
pub fn of_page() -> String {
    let variables =
        PALETTE.map(|(name, light, dark)| format!("  --{name}: light-dark({light}, {dark});\n"));
    let rules = PALETTE.map(|(name, ..)| rules(name, &format!("var(--{name})")));
    format!(":root {{\n{}}}\n{}", variables.concat(), rules.concat())
}

/// The rules for the classes that `drawing` uses: light, unless the viewer prefers dark.
pub fn of_picture(drawing: &str) -> String {
    let words = BTreeSet::from_iter(drawing.split([' ', '"']));
    let used = |name| ["fill", "stroke"].iter().any(|it| words.contains(&*format!("{it}-{name}")));
    let shown = || PALETTE.iter().filter(|(name, _, _)| used(*name));
    let light: String = shown().map(|(name, light, _)| rules(name, light)).collect();
    let dark: String = shown().map(|(name, _, dark)| rules(name, dark)).collect();
    format!("{light}@media (prefers-color-scheme: dark) {{\n{dark}}}\n")
}

fn rules(name: &str, colour: &str) -> String {
    format!(".fill-{name} {{ fill: {colour}; }} .stroke-{name} {{ stroke: {colour}; }}\n")
}

/// The legend of the causes that the run's messages are charged to.
pub fn cause_key(report: &BudgetReport) -> Vec<(&'static str, String)> {
    let seen = |cause: &&&str| report.table.iter().any(|row| row.cause == **cause);
    let causes = report.causes.iter().filter(seen);
    causes.map(|cause| (*cause, spaced(cause))).collect()
}
