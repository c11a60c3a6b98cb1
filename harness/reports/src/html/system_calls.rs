//! The section with the system calls of each node that a simulation of programs has listed for a violation.

use std::collections::{BTreeMap, VecDeque};
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::Path;

use grudge_testbed::console::names::shortened;
use grudge_testbed::console::text::plain;
use grudge_testbed::store::{SYSTEM_CALLS, WORLD};
use maud::{Markup, html};

use super::view::RunView;

/// The most calls of each node, and the most characters of each.
const MAX_CALLS: usize = 100;
const MAX_WIDTH: usize = 200;

/// A line of the list of calls.
pub(super) struct ListedCall {
    pub second: f64,
    pub node: String,
    /// The thread, the call and its result, made safe to show.
    pub text: String,
}

/// Reads the calls that a run has listed. Most runs have none.
pub(super) fn listed(run: &Path) -> impl Iterator<Item = ListedCall> + use<> {
    let file = File::open(run.join(WORLD).join(SYSTEM_CALLS));
    let lines = file.into_iter().flat_map(|file| BufReader::new(file).lines().map_while(Result::ok));

    lines.filter_map(|line| {
        let (second, rest) = line.split_once(' ')?;
        let (node, text) = rest.split_once(' ')?;
        Some(ListedCall { second: second.parse().ok()?, node: plain(node), text: plain(&shortened(text, MAX_WIDTH)) })
    })
}

pub(super) fn section(run: &RunView<'_>) -> Markup {
    let mut by_node: BTreeMap<String, VecDeque<ListedCall>> = BTreeMap::new();
    for call in listed(run.folder) {
        let calls = by_node.entry(call.node.clone()).or_default();
        if calls.len() == MAX_CALLS {
            calls.pop_front();
        }
        calls.push_back(call);
    }
    if by_node.is_empty() {
        return Markup::default();
    }

    html! {
        section {
            h2 { "The last system calls" }
            @for (node, calls) in &by_node {
                details {
                    summary { "The last " (calls.len()) " of " (node) }
                    pre { @for call in calls { (format!("{:.6} {node} {}\n", call.second, call.text)) } }
                }
            }
            p.quiet { a href={ (WORLD) "/" (SYSTEM_CALLS) } { "All calls of that time" } ", with the time, node and thread of each." }
        }
    }
}
