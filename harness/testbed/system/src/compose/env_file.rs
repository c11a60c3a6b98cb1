//! Files of variables, such as `.env`, in Compose's own dialect.

use std::path::Path;

use super::keys::Notes;
use super::project::read_text;
use super::variables::{Variables, interpolate};

/// Reads the variables of a file. Its values may refer to `outer` ones, and then to its earlier lines. A raw file has
/// no quotes and no interpolation.
pub fn read(file: &Path, outer: &Variables, is_raw: bool, notes: &mut Notes) -> Result<Variables, String> {
    let text = read_text(file)?.replace("\r\n", "\n");
    let mut known = outer.clone();
    let mut variables = Variables::new();

    let mut rest = text.trim_start_matches('\u{feff}').trim_start();
    while !rest.is_empty() {
        let offset = text.len() - rest.len();
        let assignment = next_assignment(&mut rest, &known, is_raw, notes)
            .map_err(|why| format!("{}, line {}: {why}", file.display(), text[..offset].matches('\n').count() + 1))?;

        if let Some((name, value)) = assignment {
            if !outer.contains_key(&name) {
                known.insert(name.clone(), value.clone());
            }
            variables.insert(name, value);
        }
        rest = rest.trim_start();
    }
    Ok(variables)
}

/// Consumes one line, or the lines of one quoted value.
fn next_assignment(
    rest: &mut &str,
    known: &Variables,
    is_raw: bool,
    notes: &mut Notes,
) -> Result<Option<(String, String)>, String> {
    let whole = *rest;
    let (line, later) = whole.split_once('\n').unwrap_or((whole, ""));
    *rest = later;
    if line.starts_with('#') {
        return Ok(None);
    }

    let (name, value) = line.split_once(['=', ':']).map_or((line, None), |(name, value)| (name, Some(value)));
    let name = name
        .strip_prefix("export")
        .filter(|rest| rest.starts_with(char::is_whitespace))
        .unwrap_or(name)
        .trim()
        .to_owned();
    if name.is_empty() || name.contains(char::is_whitespace) {
        return Err("expected NAME=VALUE".to_owned());
    }

    // A name alone passes a variable on.
    let Some(value) = value else { return Ok(known.get(&name).cloned().map(|value| (name, value))) };
    if is_raw {
        return Ok(Some((name, value.to_owned())));
    }

    let value = value.trim_start();
    let value = match value.chars().next() {
        Some(quote @ ('"' | '\'')) => {
            *rest = &whole[line.len() - value.len() + 1..];
            let quoted = unquote(rest, quote).ok_or("the quotes are not closed")?;
            if quote == '"' { interpolate(&quoted, known, notes)? } else { quoted }
        }
        _ => interpolate(value.split(" #").next().unwrap_or_default().trim_end(), known, notes)?,
    };
    Ok(Some((name, value)))
}

/// Consumes a text up to its closing quote, and returns it without escapes.
fn unquote(rest: &mut &str, quote: char) -> Option<String> {
    let mut characters = rest.chars();
    let mut text = String::new();
    loop {
        match characters.next()? {
            closing if closing == quote => break,
            '\\' => match (quote, characters.next()?) {
                ('"', 'n') => text.push('\n'),
                ('"', 'r') => text.push('\r'),
                ('"', 't') => text.push('\t'),
                ('"', '$') => text.push_str("$$"),
                ('"', escaped @ ('"' | '\\')) | ('\'', escaped @ '\'') => text.push(escaped),
                (_, other) => text.extend(['\\', other]),
            },
            other => text.push(other),
        }
    }

    *rest = characters.as_str();
    Some(text)
}
