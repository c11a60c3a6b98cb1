//! Reads the format of `java.util.Properties`, in which `zoo.cfg` is written, and keeps the place of each key.

use std::path::Path;

use anyhow::Context;

/// A key with its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::command) struct Property {
    pub(super) key: String,
    pub(super) value: String,
    /// The file and the line, or the option, that has it.
    pub(super) place: String,
}

impl Property {
    /// Creates one of the command line. As a system property of Java, its key may begin with `zookeeper.`.
    pub(in crate::command) fn given(place: &str, key: &str, value: &str) -> Property {
        let key = key.strip_prefix("zookeeper.").unwrap_or(key);
        Property { key: key.to_owned(), value: value.trim().to_owned(), place: place.to_owned() }
    }
}

pub(super) fn read(path: &Path) -> anyhow::Result<Vec<Property>> {
    let bytes = std::fs::read(path).with_context(|| format!("cannot read {}", path.display()))?;
    Ok(parse(&String::from_utf8_lossy(&bytes), &path.display().to_string()))
}

fn parse(text: &str, file: &str) -> Vec<Property> {
    let mut properties = Vec::new();
    let mut lines = text.trim_start_matches('\u{feff}').lines().map(str::trim_start).zip(1..);

    while let Some((first, number)) = lines.next() {
        if first.is_empty() || first.starts_with(['#', '!']) {
            continue;
        }

        // An odd number of backslashes at the end continues the line.
        let mut line = first.to_owned();
        while (line.len() - line.trim_end_matches('\\').len()) % 2 == 1 {
            line.pop();
            line.extend(lines.next().map(|(next, _)| next));
        }

        let (key, rest) = line.split_at(line.find(['=', ':', ' ', '\t']).unwrap_or(line.len()));
        let rest = rest.trim_start();
        let value = unescaped(rest.strip_prefix(['=', ':']).unwrap_or(rest).trim());
        properties.push(Property { key: key.to_owned(), value, place: format!("{file}:{number}") });
    }
    properties
}

fn unescaped(text: &str) -> String {
    let mut plain = String::new();
    let mut chars = text.chars();

    while let Some(next) = chars.next() {
        if next != '\\' {
            plain.push(next);
            continue;
        }

        plain.extend(match chars.next() {
            Some('t') => Some('\t'),
            Some('n') => Some('\n'),
            Some('r') => Some('\r'),
            Some('u') => {
                let digits: String = chars.by_ref().take(4).collect();
                u32::from_str_radix(&digits, 16).ok().and_then(char::from_u32)
            }
            other => other,
        });
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_ways_to_write_a_property_are_read() {
        let text = "\u{feff}# note\r\na=1 \r\n\r\n  b : 2\nc 3\n! note\nd=x\\:y,\\\n   \\u00e4\ne";
        let read: Vec<String> =
            parse(text, "f").iter().map(|it| format!("{} {}={}", it.place, it.key, it.value)).collect();
        assert_eq!(read, ["f:2 a=1", "f:4 b=2", "f:5 c=3", "f:7 d=x:y,ä", "f:9 e="]);
    }
}
