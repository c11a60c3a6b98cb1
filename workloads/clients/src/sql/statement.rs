//! A prepared statement with the values of its parameters.

use std::fmt;

/// The value of a parameter.
pub(super) enum Parameter {
    Key(i64),
    Text(String),
}

/// A statement as it is executed. It is shown with its values as literals, so that it can be typed into a shell.
pub(super) struct BoundStatement<'p> {
    /// Its parameters are `?`, or `$1` to `$9`.
    pub text: &'static str,
    pub parameters: &'p [Parameter],
}

impl fmt::Display for Parameter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Parameter::Key(key) => write!(f, "{key}"),
            Parameter::Text(text) => write!(f, "'{}'", text.replace('\'', "''")),
        }
    }
}

impl fmt::Display for BoundStatement<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut pieces = self.text.split(['?', '$']);
        f.write_str(pieces.next().unwrap_or_default())?;

        for (position, piece) in pieces.enumerate() {
            let (position, rest) = match piece.as_bytes() {
                [digit @ b'1'..=b'9', ..] => (usize::from(digit - b'1'), &piece[1..]),
                _ => (position, piece),
            };
            write!(f, "{}{rest}", self.parameters[position])?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameters_are_shown_as_literals_in_both_dialects() {
        let parameters = &[Parameter::Key(3), Parameter::Text("it's $1?".to_owned())];
        let shown = |text| BoundStatement { text, parameters }.to_string();

        assert_eq!(shown("SET v = $2 WHERE k = $1"), "SET v = 'it''s $1?' WHERE k = 3");
        assert_eq!(shown("VALUES (?, ?)"), "VALUES (3, 'it''s $1?')");
    }
}
