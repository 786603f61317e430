//! The page: the styles and scripts that every report has, and those of the lab.

use laconic_budget::html;
use serde_json::json;

use super::catalogue::catalogue;

const PAGE: &str = include_str!("assets/lab.html");
const STYLE: &str = include_str!("assets/lab.css");

/// The lab's own scripts, each before those that use it.
const SCRIPTS: [&str; 16] = [
    include_str!("assets/words.js"),
    include_str!("assets/link.js"),
    include_str!("assets/dials.js"),
    include_str!("assets/settings.js"),
    include_str!("assets/troubles.js"),
    include_str!("assets/replay.js"),
    include_str!("assets/pace.js"),
    include_str!("assets/ring.js"),
    include_str!("assets/members.js"),
    include_str!("assets/diagrams.js"),
    include_str!("assets/player.js"),
    include_str!("assets/actions.js"),
    include_str!("assets/details.js"),
    include_str!("assets/lesson.js"),
    include_str!("assets/results.js"),
    include_str!("assets/lab.js"),
];

/// The page. For a saved run (`is_kept`) it is read-only.
///
/// # Errors
/// If a built-in file is invalid. A test checks that none is.
pub(super) fn page(is_kept: bool) -> Result<String, String> {
    let mut catalogue = catalogue().map_err(|error| error.to_string())?;
    catalogue["kept"] = json!(is_kept);
    let catalogue = html::embedded(&catalogue);
    let scripts = html::scripts(&[&html::SCRIPTS[..], &SCRIPTS].concat());
    let page = PAGE.replace("{{style}}", &(html::style() + STYLE));
    Ok(page.replace("{{catalogue}}", &catalogue).replace("{{scripts}}", &scripts))
}
