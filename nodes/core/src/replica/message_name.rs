//! The names of messages, by which a script waits for one.

use std::fmt::{self, Debug, Write as _};

/// Returns the name of an enum's variant, or of a struct, without formatting its fields.
pub fn variant_name(value: &impl Debug) -> String {
    let mut name = FirstWord::default();

    // The error only ends the formatting early.
    let _ = write!(name, "{value:?}");
    name.0
}

/// Keeps the letters and digits up to the first other character.
#[derive(Default)]
struct FirstWord(String);

impl fmt::Write for FirstWord {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        let end = text.find(|c: char| !c.is_ascii_alphanumeric());
        self.0.push_str(&text[..end.unwrap_or(text.len())]);
        end.map_or(Ok(()), |_| Err(fmt::Error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_leaves_out_the_fields() {
        assert_eq!(variant_name(&Some(vec![1, 2])), "Some");
        assert_eq!(variant_name(&None::<u8>), "None");
    }
}
