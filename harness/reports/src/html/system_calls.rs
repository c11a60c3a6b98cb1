//! The section with the last system calls of each node before a violation, which a simulation of programs has listed.

use std::collections::{BTreeMap, VecDeque};
use std::fs::File;
use std::io::{BufRead, BufReader};

use grudge_testbed::console::names::shortened;
use grudge_testbed::console::text::plain;
use grudge_testbed::store::{SYSTEM_CALLS, WORLD};
use maud::{Markup, html};

use super::view::RunView;

/// The most calls of each node, and the most characters of each.
const MAX_CALLS: usize = 100;
const MAX_WIDTH: usize = 200;

pub(super) fn section(run: &RunView<'_>) -> Markup {
    let Ok(file) = File::open(run.folder.join(WORLD).join(SYSTEM_CALLS)) else { return Markup::default() };

    let mut by_node: BTreeMap<String, VecDeque<String>> = BTreeMap::new();
    for line in BufReader::new(file).lines().map_while(Result::ok) {
        let calls = by_node.entry(line.split(' ').nth(1).unwrap_or_default().to_owned()).or_default();
        if calls.len() == MAX_CALLS {
            calls.pop_front();
        }
        calls.push_back(line);
    }

    html! {
        section {
            h2 { "The last system calls" }
            @for (node, calls) in &by_node {
                details {
                    summary { "The last " (calls.len()) " of " (plain(node)) }
                    pre { @for call in calls { (plain(&shortened(call, MAX_WIDTH))) "\n" } }
                }
            }
            p.quiet { a href={ (WORLD) "/" (SYSTEM_CALLS) } { "All of the second before the violation" } ", with the time, node and thread of each." }
        }
    }
}
