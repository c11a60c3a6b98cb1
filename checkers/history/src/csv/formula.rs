//! Guards texts that a spreadsheet would run as formulas, by the apostrophe that OWASP recommends ("CSV Injection").
//!
//! A text that already looks guarded gets a further apostrophe, so every text is read back as it was written.

use std::borrow::Cow;

/// Returns a text as it is written into a cell.
#[must_use]
pub fn guard(text: &str) -> Cow<'_, str> {
    if is_formula(text) { Cow::Owned(format!("'{text}")) } else { Cow::Borrowed(text) }
}

/// Returns the text that a cell stands for.
#[must_use]
pub fn unguard(cell: &str) -> &str {
    cell.strip_prefix('\'').filter(|text| is_formula(text)).unwrap_or(cell)
}

fn is_formula(text: &str) -> bool {
    let text = text.trim_start_matches(|c: char| c == '\'' || c.is_ascii_whitespace());
    let is_number = |digits: &str| digits.bytes().all(|byte| byte.is_ascii_digit());
    text.starts_with(['=', '+', '-', '@']) && !text.strip_prefix('-').is_some_and(is_number)
}

#[cfg(test)]
mod tests {
    use crate::{Event, History, csv};

    #[test]
    fn formulas_are_guarded_and_read_back_unchanged() {
        for (text, cell) in [("=1+41", "'=1+41"), ("'@a", "''@a"), ("-1+43", "'-1+43"), ("-7", "-7"), ("'a", "'a")] {
            let own = || Some(text.to_owned());
            let extra = vec![("note".to_owned(), text.to_owned())];
            let event = Event { f: text.to_owned(), key: own(), node: own(), error: own(), extra, ..Event::empty() };
            let history = History { events: vec![event] };

            let mut file = Vec::new();
            csv::write(&mut file, &history).expect("memory can be written");
            assert_eq!(String::from_utf8_lossy(&file).matches(&format!(",{cell}")).count(), 5, "{text}");
            assert_eq!(csv::read(&file[..]).0, history);
        }
    }
}
