//! Merges a later file or service into an earlier one, by the specification's chapter "Merge and override".

use std::collections::BTreeMap;

use super::EXTENSION;
use super::tree::{Content, Merging, Node};

/// The keys of a service that are mappings, but may be written as lists of `KEY` or `KEY=VALUE`.
const MAPPINGS: [&str; 3] = ["depends_on", "environment", "networks"];
/// Those that are lists, but may be written as their only item.
const LISTS: [&str; 2] = ["env_file", "tmpfs"];
/// Command lines are replaced, while other lists are appended to.
const COMMANDS: [&str; 3] = ["command", "entrypoint", "test"];

/// Gives the keys of a service the one form in which they can be merged.
pub(super) fn normalize(service: &mut Node) -> Result<(), String> {
    for (key, node) in service.entries_mut() {
        match &node.content {
            Content::List(items) if MAPPINGS.contains(&key.as_str()) => {
                let entries = items.iter().map(|item| entry_of(key, item)).collect::<Result<BTreeMap<_, _>, _>>()?;
                node.content = Content::Map(entries.into_iter().collect());
            }
            Content::Scalar(_) if LISTS.contains(&key.as_str()) => {
                node.content = Content::List(node.clone().into_items())
            }
            _ => {}
        }
    }
    Ok(())
}

fn entry_of(mapping: &str, item: &Node) -> Result<(String, Node), String> {
    let text = item.text()?;
    if mapping == "depends_on" {
        return Ok((text, item.with_scalar("service_started").into_long_form("condition")));
    }

    let (key, value) = text.split_once('=').map_or((text.as_str(), None), |(key, value)| (key, Some(value)));
    Ok((key.to_owned(), item.with_scalar(value)))
}

pub(super) fn merge(earlier: &mut Node, later: Node) {
    merge_values(earlier, later, true);
}

fn merge_values(earlier: &mut Node, later: Node, appends: bool) {
    // A key without a value leaves a list or mapping as it is.
    let is_usual = later.merging == Merging::Usual && earlier.merging != Merging::Remove;
    if is_usual && appends && later.is_null() && !earlier.is_scalar() {
        return;
    }

    match (&mut earlier.content, later.content) {
        (Content::List(items), Content::List(more)) if is_usual && appends => items.extend(more),
        (Content::Map(entries), Content::Map(more)) if is_usual => {
            let positions: BTreeMap<String, usize> = entries.iter().map(|(key, _)| key.clone()).zip(0..).collect();

            for (key, value) in more {
                // A service may be called `test`. Most lists of Grudge's settings are command lines.
                let is_command = COMMANDS.contains(&key.as_str()) && !matches!(value.content, Content::Map(_));
                match positions.get(&key) {
                    Some(at) => merge_values(&mut entries[*at].1, value, appends && !is_command && key != EXTENSION),
                    None => entries.push((key, value)),
                }
            }
        }
        (_, content) => *earlier = Node { content, ..later },
    }
}

/// Removes the values with the tag `!reset`, once all files are merged.
pub(super) fn apply_resets(node: &mut Node) {
    if let Content::Map(entries) = &mut node.content {
        entries.retain(|(_, value)| value.merging != Merging::Remove);
        entries.iter_mut().for_each(|(_, value)| apply_resets(value));
    }
}
