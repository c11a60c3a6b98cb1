//! The section that offers the run as a bug report.

use maud::{Markup, html};

use super::view::RunView;
use crate::bug_report;

pub(super) fn section(run: &RunView<'_>) -> Markup {
    let Ok(text) = bug_report::text(run) else { return Markup::default() };
    html! {
        section {
            h2 { "Report it" }
            p {
                "This is the run as a bug report in Markdown, for a reader who does not know Grudge. "
                "Read it for secrets before you post it. "
                button #copy type="button" hidden { "Copy" } " " span #copied role="status" {}
            }
            textarea #markdown readonly rows="8" spellcheck="false" aria-label="The bug report" { (text) }
        }
    }
}
