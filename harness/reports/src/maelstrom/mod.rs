//! Diagrams of the messages of Maelstrom's nodes: an excerpt for the report, and pages with all of them.

mod diagram;
mod excerpt;
mod exchange;
pub(super) mod pages;

pub(super) use diagram::Diagram;
pub(super) use excerpt::Excerpt;

use grudge_testbed::store::messages::MessageRecord;

/// Returns true for the id of a client, by Maelstrom's rule.
fn is_client(party: &str) -> bool {
    party.starts_with('c')
}

fn involves_client(message: &MessageRecord) -> bool {
    is_client(&message.from) || is_client(&message.to)
}
