//! Interpolation: `$NAME` and `${NAME}`, with the operators `-`, `+` and `?` of a shell.

use std::collections::BTreeMap;

use serde_json::Value;

use super::keys::Notes;
use super::tree::{Content, Node};
use crate::placeholder::literal;
use crate::secrets::is_secret;

/// The deepest nesting of `${…}`.
const MAX_DEPTH: usize = 32;
/// The longest value. Variables that repeat each other would otherwise grow exponentially.
const MAX_BYTES: usize = 1 << 20;

pub(super) type Variables = BTreeMap<String, String>;

/// Interpolates all values of a tree, with the variables of their file. Keys stay as they are.
pub(super) fn interpolate_tree(node: &mut Node, notes: &mut Notes) -> Result<(), String> {
    match &mut node.content {
        Content::Scalar(Value::String(text)) => match interpolate(text, &node.source.variables, notes) {
            Ok(filled) => *text = filled,
            Err(why) => return Err(node.error(why)),
        },
        Content::Scalar(_) => {}
        Content::List(items) => items.iter_mut().try_for_each(|item| interpolate_tree(item, notes))?,
        Content::Map(entries) => entries.iter_mut().try_for_each(|(_, value)| interpolate_tree(value, notes))?,
    }
    Ok(())
}

pub(super) fn interpolate(mut rest: &str, variables: &Variables, notes: &mut Notes) -> Result<String, String> {
    let mut filled = String::new();
    while let Some((before, after)) = rest.split_once('$') {
        filled.push_str(before);

        let (value, length) = match after.chars().next() {
            Some('$') => ("$".to_owned(), 1),
            Some('{') => {
                let end = closing_brace(after)?;
                (expand(&after[1..end], variables, notes)?, end + 1)
            }
            _ => match name_length(after) {
                0 => ("$".to_owned(), 0),
                length => (expand(&after[..length], variables, notes)?, length),
            },
        };

        filled.push_str(&value);
        if filled.len() > MAX_BYTES {
            return Err(format!("with its variables, the value has more than {MAX_BYTES} bytes"));
        }
        rest = &after[length..];
    }
    Ok(filled + rest)
}

/// Returns true for a variable such as `DB_PASS`. Its author cannot mark it with `{env:…}`, as that of a system file can.
pub(super) fn is_abbreviated_password(name: &str, value: &str) -> bool {
    // nginx's `proxy_pass` and its relatives have addresses.
    let is_other_word =
        |before: &str| ["PROXY_", "CGI_", "WSGI_", "GRPC_", "BY", "COM"].iter().any(|it| before.ends_with(it));
    let is_flag = ["", "true", "false"].contains(&value.to_ascii_lowercase().as_str());

    !is_flag && name.to_ascii_uppercase().strip_suffix("PASS").is_some_and(|before| !is_other_word(before))
}

/// Returns the length of the name with which a text begins.
fn name_length(text: &str) -> usize {
    match text.starts_with(|c: char| c.is_ascii_digit()) {
        true => 0,
        false => text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(text.len()),
    }
}

/// Finds the brace that closes the one with which a text begins.
fn closing_brace(text: &str) -> Result<usize, String> {
    let mut depth = 0;
    for (at, brace) in text.match_indices(['{', '}']) {
        depth = if brace == "{" { depth + 1 } else { depth - 1 };
        if depth == 0 {
            return Ok(at);
        }
        if depth > MAX_DEPTH {
            return Err(format!("variables are nested more than {MAX_DEPTH} deep"));
        }
    }
    Err("a `${` is not closed; write `$$` for a dollar sign".to_owned())
}

/// Returns the value of what stands between braces.
fn expand(expression: &str, variables: &Variables, notes: &mut Notes) -> Result<String, String> {
    let invalid = || format!("`${{{expression}}}` is no variable of Compose; write `$$` for a dollar sign");
    let (name, operation) = expression.split_at(name_length(expression));
    if name.is_empty() {
        return Err(invalid());
    }

    let value = variables.get(name);
    if let Some(secret) = value.filter(|value| is_secret(name, value) || is_abbreviated_password(name, value)) {
        notes.secrets.take(name, &mut literal(secret));
    }

    if operation.is_empty() {
        notes.unset_variables.extend(value.is_none().then(|| name.to_owned()));
        return Ok(value.cloned().unwrap_or_default());
    }

    // With a colon, an empty value counts as none.
    let value = value.filter(|value| !value.is_empty() || !operation.starts_with(':'));
    let mut operand = operation.strip_prefix(':').unwrap_or(operation).chars();

    match (operand.next(), value) {
        (Some('-' | '?'), Some(value)) => Ok(value.clone()),
        (Some('-'), None) | (Some('+'), Some(_)) => interpolate(operand.as_str(), variables, notes),
        (Some('+'), None) => Ok(String::new()),
        (Some('?'), None) => {
            Err(format!("the variable {name} must be set: {}", interpolate(operand.as_str(), variables, notes)?))
        }
        _ => Err(invalid()),
    }
}
