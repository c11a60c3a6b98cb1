//! Quoting of values in the scripts of `sh -c`.

use std::path::Path;

use super::node_context::{Substitute, substitute_plain};

/// Programs that run the argument after `-c` in a shell.
const SHELLS: &[&str] = &["sh", "bash", "dash", "ash", "ksh", "zsh", "su", "runuser"];

/// Returns the index of the argument that is a shell script, if there is one.
pub(super) fn script(line: &[String]) -> Option<usize> {
    let name = |text: &String| Path::new(text).file_name().and_then(|name| name.to_str()).map(str::to_owned);
    let shell = line.iter().position(|text| name(text).is_some_and(|name| SHELLS.contains(&name.as_str())))?;

    // The `c` may end a group of short options, as in `-uc`.
    let flags = |text: &String| text.starts_with('-') && !text.starts_with("--") && text.ends_with('c');
    let flag = line.iter().skip(shell + 1).position(flags)? + shell + 1;
    Some(flag + 1).filter(|script| *script < line.len())
}

/// Returns for each argument of a command the way in which values are put into it: inside a script they must be quoted.
pub(super) fn substitutes(line: &[String]) -> impl Iterator<Item = Substitute> + use<> {
    let script = script(line);
    (0..line.len()).map(move |index| if script == Some(index) { substitute } else { substitute_plain })
}

/// The quotes around a position in a script.
#[derive(Clone, Copy, PartialEq)]
enum Quotes {
    None,
    Single,
    Double,
}

/// Replaces a placeholder in a script by a value, quoted so that the shell reads it as one text, inside and outside of
/// quotes.
pub(super) fn substitute(script: &str, placeholder: &str, value: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "_-./:=,@%+".contains(c);
    if value.chars().all(is_plain) {
        return script.replace(placeholder, value);
    }

    // The right quoting depends on the quotes around each placeholder, so the script is scanned as the shell would.
    let mut written = String::new();

    // Each `$(` starts a new quoting context within the current one.
    let mut contexts = vec![Quotes::None];
    let mut rest = script;

    while let Some(c) = rest.chars().next() {
        let quotes = contexts.last().copied().unwrap_or(Quotes::None);
        if let Some(after) = rest.strip_prefix(placeholder) {
            written.push_str(&quoted(value, quotes));
            rest = after;
            continue;
        }

        let begins_word = written.chars().next_back().is_none_or(char::is_whitespace);
        let mut taken = c.len_utf8();
        match (quotes, c) {
            (Quotes::Single, '\'') | (Quotes::Double, '"') => drop(contexts.pop()),

            // Nothing is special inside single quotes, not even a backslash.
            (Quotes::Single, _) => {}
            (_, '\\') => taken += rest[1..].chars().next().map_or(0, char::len_utf8),
            (_, '$') if rest.starts_with("$(") => {
                taken += 1;
                contexts.push(Quotes::None);
            }
            (Quotes::None, '\'') => contexts.push(Quotes::Single),
            (Quotes::None, '"') => contexts.push(Quotes::Double),
            (Quotes::None, '(') => contexts.push(Quotes::None),
            (Quotes::None, ')') if contexts.len() > 1 => drop(contexts.pop()),
            // An apostrophe in a comment quotes nothing.
            (Quotes::None, '#') if begins_word => taken = rest.find('\n').unwrap_or(rest.len()),
            _ => {}
        }

        written.push_str(&rest[..taken]);
        rest = &rest[taken..];
    }

    written
}

fn quoted(value: &str, quotes: Quotes) -> String {
    // A single quote cannot be escaped inside single quotes: they are closed before it and opened again.
    let single = value.replace('\'', r"'\''");
    match quotes {
        Quotes::None => format!("'{single}'"),
        Quotes::Single => single,

        // Only these four characters are special inside double quotes.
        Quotes::Double => {
            let mut escaped = String::new();
            for character in value.chars() {
                if "\\$`\"".contains(character) {
                    escaped.push('\\');
                }
                escaped.push(character);
            }
            escaped
        }
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn a_shell_takes_a_value_as_it_is() {
        let value = "/my  x$(echo ran)`echo ran`'\"\\$HOME;#(/";
        let scripts = [
            "printf %s {here}",
            "printf %s '{here}'",
            "printf %s \"{here}\"",
            "printf %s \"$(printf %s {here})\"",
            "printf %s \"$(printf %s \"{here}\")\"",
            "# it isn't \"quoted\n(true) && printf %s {here}",
            "printf %s \\\"{here} | cut -c 2-",
        ];

        for script in scripts {
            let output =
                Command::new("sh").args(["-c", &substitute(script, "{here}", value)]).output().expect("sh runs");
            assert_eq!(String::from_utf8_lossy(&output.stdout).trim_end_matches('\n'), value, "{script}");
        }

        assert_eq!(substitute("cd {here}/x", "{here}", "/a/b"), "cd /a/b/x");
    }

    #[test]
    fn the_script_of_a_command_line_is_found() {
        let table: [(&[&str], _); 6] = [
            (&["sh", "-c", "x"], Some(2)),
            (&["/usr/bin/env", "/bin/bash", "-e", "-uc", "x", "y"], Some(4)),
            (&["su", "me", "-c", "x"], Some(3)),
            (&["sh", "x.sh"], None),
            (&["sh", "-c"], None),
            (&["python3", "-c", "x"], None),
        ];

        for (line, place) in table {
            let line: Vec<String> = line.iter().map(ToString::to_string).collect();
            assert_eq!(script(&line), place, "{line:?}");
        }
    }
}
