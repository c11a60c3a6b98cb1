//! The section with a Lamport diagram of messages. Only Maelstrom's nodes have them.

use grudge_testbed::store::messages::FILE_NAME;
use maud::{Markup, html};

use super::view::RunView;
use crate::maelstrom::Excerpt;
use crate::maelstrom::pages::FIRST_PAGE;

const OF_OPERATIONS: &str = "The requests of its operations and their replies are bold. Beside them are the messages \
                             that may have led from one to the other, and the first of each type between servers.";

pub(super) fn section(run: &RunView<'_>) -> Markup {
    if run.results.messages.is_none() {
        return Markup::default();
    }

    let (title, choice, diagram) = match Excerpt::of(run.results, run.calls, run.folder) {
        Excerpt::OfOperations(diagram) => ("Messages of the counterexample", OF_OPERATIONS, diagram),
        Excerpt::BeforeViolation(diagram) => ("The last messages before the violation", "", diagram),
        Excerpt::Beginning(diagram) => ("The first messages", "", diagram),
    };
    if diagram.is_empty() {
        return Markup::default();
    }

    html! {
        section {
            h2 { (title) }
            p.quiet {
                "Time runs down. A dot marks where a message arrived, and a cross that it was lost. " (choice) " "
                a href=(FIRST_PAGE) { "Scroll through all messages" } ", or read them in "
                a href=(FILE_NAME) { (FILE_NAME) } "."
            }
            .wide tabindex="0" { (diagram) }
        }
    }
}
