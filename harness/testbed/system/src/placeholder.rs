//! Detection of mistyped placeholders, which would otherwise stay in the texts.

use grudge_clients::Leader;
use grudge_store::bundled;
use serde_json::Value;

use super::{Mistake, System};

/// Placeholders in the texts that start a node; [`super`] describes them.
const NODE: &[&str] =
    &["grudge", "id", "ip", "seed", "first-ip", "majority", "data", "home", "events", "here", "peers", "later", "bugs"];
/// Placeholders in the calls of actions.
const CALL: &[&str] = &[
    "grudge", "id", "ip", "other-ip", "seed", "first-ip", "majority", "data", "home", "events", "here", "peers",
    "later",
];

/// Placeholders in `each-peer`.
const PEER: &[&str] =
    &["peer-id", "peer-ip", "grudge", "id", "ip", "seed", "first-ip", "majority", "data", "home", "events", "here"];
/// Placeholders in the leader query, and in the expected response.
const QUESTION: &[&str] = &["here", "ip", "id"];
const ANSWER: &[&str] = &["ip", "id"];

/// Stands for an opening brace that begins no placeholder.
pub(super) const BRACE: &str = "{brace}";

/// The keys with the texts that start a node.
const NODE_KEYS: &[&str] = &[
    "command",
    "args",
    "beside",
    "init",
    "bootstrap",
    "join",
    "setup",
    "environment",
    "files",
    "logs",
    "later",
    "roles",
    "upgrade",
    "downgrade",
    "releases",
    "actions",
];

impl System {
    /// Checks that every text in braces that looks like a placeholder is one that is valid there.
    ///
    /// # Errors
    /// The first that is not.
    pub(super) fn check_placeholders(&self) -> Result<(), Mistake> {
        for text in self.call_texts() {
            check(text, CALL, &["actions", "running-version"])?;
        }
        for text in self.arguments().chain(self.texts()).chain([&self.later]) {
            check(text, NODE, NODE_KEYS)?;
        }
        for text in self.each_peer.iter().chain(&self.each_observer) {
            check(text, PEER, &["each-peer", "each-observer"])?;
        }
        for text in &self.client {
            check(text, &["here"], &["client"])?;
        }
        for text in self.membership.iter().flat_map(|members| &members.joining) {
            check(text, &[], &["membership"])?;
        }
        for (text, known) in self.leader.iter().flat_map(leader_query_texts) {
            check(text, known, &["leader"])?;
        }
        if let Some(state) = &self.state {
            state.command.iter().try_for_each(|text| check(text, QUESTION, &["state"]))?;
            state.headers.values().try_for_each(|text| check(text, ANSWER, &["state"]))?;
        }

        // Without a separator, `{peers}` becomes several arguments, so it can only stand as an argument of its own.
        let lacks_separator = |text: &&String| self.join_peers.is_none() && text.contains("{peers}");
        let mut parts = self.arguments().filter(|text| *text != "{peers}").chain(self.texts());
        let Some(text) = parts.find(lacks_separator) else { return Ok(()) };

        let sentence = format!(
            "`{{peers}}` in `{}` is only a part of the text, for which `join-peers` has to say what stands between nodes",
            shortened(text)
        );
        Err(Mistake::new(NODE_KEYS, sentence).in_text(line_with("peers", text)))
    }

    /// Describes an argument that was probably meant as a placeholder, and that nodes get as it is: one such as
    /// `{data_dir}`, or any in a key of Compose. The server may want it so, so this is only advice after a failure.
    #[must_use]
    pub fn unreplaced_placeholder(&self) -> Option<String> {
        let mut arguments = self.arguments().chain(&self.each_peer).chain(self.environment.values());

        arguments.find_map(|text| {
            let escaped = text.split(BRACE).skip(1).filter_map(|rest| Some(rest.split_once('}')?.0));
            let mut known = escaped.filter(|name| NODE.contains(name));
            let name = known.next().or_else(|| names_in_braces(text).find(|name| is_misspelt(name)))?;

            Some(format!(
                "The node has got `{{{name}}}` as it is. Placeholders are spelt as {{data}}, {{ip}} or {{peer-id}}, and \
                 in a Compose file they are replaced only in keys under `x-grudge`, such as a service's `command` there."
            ))
        })
    }
}

/// Returns true for a name with capitals or underscores, of which a word is the name of a placeholder.
fn is_misspelt(name: &str) -> bool {
    let spelling = name.to_lowercase().replace('_', "-");
    let is_name = spelling.chars().all(|c| c.is_ascii_lowercase() || c == '-');

    is_name && spelling != name && spelling.split('-').any(|word| NODE.contains(&word))
}

/// Returns what stands between braces, except for shell variables and escaped braces.
fn names_in_braces(text: &str) -> impl Iterator<Item = &str> {
    let braces =
        text.match_indices('{').filter(|(at, _)| !text[..*at].ends_with('$') && !text[*at..].starts_with(BRACE));
    braces.filter_map(|(at, _)| Some(text[at + 1..].split_once('}')?.0))
}

/// Escapes all that looks like a placeholder in a text that was not written for Grudge.
pub(super) fn literal(text: &str) -> String {
    let mut parts = text.split('{');
    let mut escaped = parts.next().unwrap_or_default().to_owned();

    for part in parts {
        let after_name = part.trim_start_matches(|c: char| c.is_ascii_lowercase() || c == '-');
        let is_like_placeholder = after_name.len() < part.len() && after_name.starts_with(['}', ':']);
        escaped.extend([if is_like_placeholder { BRACE } else { "{" }, part]);
    }
    escaped
}

/// Checks that a text under one of these keys has no other placeholders than the known ones.
fn check(text: &str, known: &[&'static str], keys: &'static [&'static str]) -> Result<(), Mistake> {
    match unknown(text, known) {
        Some(name) => Err(Mistake::new(keys, describe_unknown(name, text, known)).in_text(line_with(name, text))),
        None => Ok(()),
    }
}

/// Returns the first line of a text that has this placeholder.
fn line_with<'a>(name: &str, text: &'a str) -> &'a str {
    let placeholder = format!("{{{name}}}");
    text.lines().find(|line| line.contains(&placeholder)).unwrap_or(text)
}

/// Describes an unknown placeholder in a text, and suggests similar ones.
fn describe_unknown(name: &str, text: &str, known: &[&'static str]) -> String {
    let similar = bundled::similar(name, known.iter().copied());
    let similar: Vec<String> = similar.into_iter().map(|name| format!("{{{name}}}")).collect();
    let suggestion = bundled::did_you_mean(&similar.iter().map(String::as_str).collect::<Vec<_>>());

    let list = if known.is_empty() { "there are none here".to_owned() } else { known.join(", ") };
    let escape = match known == NODE && suggestion.is_empty() {
        true => format!(". Write the value itself, or `{BRACE}{name}}}` if the server is to get the braces"),
        false => String::new(),
    };
    format!("`{{{name}}}` in `{}` is not a placeholder{suggestion}; known: {list}{escape}", shortened(text))
}

/// Returns the texts of the leader query, with their placeholders.
fn leader_query_texts(leader: &Leader) -> impl Iterator<Item = (&String, &'static [&'static str])> {
    let answers = [Some(&leader.is), leader.follows.as_ref()].into_iter().flatten();
    let answers =
        answers.filter_map(|answer| if let Value::String(text) = answer { Some((text, ANSWER)) } else { None });
    // A body is not searched, since its language may have braces of its own.
    let fields = leader.headers.values().chain(leader.form.values()).map(|text| (text, ANSWER));
    leader.command.iter().map(|text| (text, QUESTION)).chain(fields).chain(answers)
}

/// Returns the first text in braces that looks like a placeholder but is none. `${word}` is a shell variable. A text
/// with white space may be a script or a configuration with braces of its own: there only prefixes of placeholders are
/// reported.
fn unknown<'a>(text: &'a str, known: &[&str]) -> Option<&'a str> {
    let is_script = text.contains(char::is_whitespace);

    let is_name = |name: &&str| !name.is_empty() && name.chars().all(|c| c.is_ascii_lowercase() || c == '-');
    let is_meant = |name: &str| name.len() > 2 && NODE.iter().chain(PEER).any(|known| known.starts_with(name));
    names_in_braces(text).filter(is_name).find(|name| !known.contains(name) && (!is_script || is_meant(name)))
}

/// Shortens a text for an error message.
fn shortened(text: &str) -> String {
    let line = text.trim().lines().next().unwrap_or_default();
    if line.chars().count() > 60 { line.chars().take(60).chain(['…']).collect() } else { line.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_placeholder_is_found() {
        let table = [
            ("{peer}", Some("peer")),
            ("http://{host}:80/{id}", Some("host")),
            ("{peer-id}", Some("peer-id")),
            ("{peers}", None),
            ("${home-made}/x{1,2}{", None),
            ("{\"json\":{}}", None),
            ("awk '{print}' {file}", None),
            ("exec kvd --join {peer}", Some("peer")),
        ];

        for (text, name) in table {
            assert_eq!(unknown(text, NODE), name, "{text}");
        }
    }

    #[test]
    fn a_placeholder_that_nodes_get_as_it_is_is_named() {
        let table =
            [("{data_dir}", true), ("{IP}", true), ("{brace}data}", true), ("{data}", false), ("{log_level}", false)];

        for (argument, is_named) in table {
            let text = format!("name = 'x'\nclient-port = 1\nprotocol = 'etcd'\ncommand = ['x', '{argument}']");
            let system = System::parse(std::path::Path::new("x.toml"), &text).expect(argument);
            assert_eq!(system.unreplaced_placeholder().is_some(), is_named, "{argument}");
        }
    }

    #[test]
    fn a_placeholder_that_would_not_be_replaced_is_refused() {
        let table = [
            ("command = ['x', '{peer}']", "`{peer}` in `{peer}` is not a placeholder (did you mean `{peers}`?)"),
            ("command = ['x', '--all={peers}']\neach-peer = ['{peer-ip}']", "`join-peers` has to say"),
            ("command = ['x']\nclient = ['c', '{ip}']\nworkloads = ['set']", "`{ip}` in `{ip}`"),
            ("command = ['x']\neach-peer = ['{peers}']", "`{peers}` in `{peers}`"),
        ];

        for (lines, sentence) in table {
            let text = format!("name = 'x'\nclient-port = 1\nprotocol = 'etcd'\n{lines}");
            let error = System::parse(std::path::Path::new("x.toml"), &text).expect_err(lines).to_string();
            assert!(error.contains(sentence), "{error}");
        }
    }
}
