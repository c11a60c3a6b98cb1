//! Numbers for clients that have names.

use rustc_hash::FxHashMap;

use super::{Process, spelling, text};

/// The clients of a file so far. Once one has a name, a number is taken for a name, too, unless numbers came first.
#[derive(Debug, Default)]
pub(super) struct Clients {
    has_numbers: bool,
    /// The names, numbered in the order in which they came.
    names: FxHashMap<String, u64>,
}

/// The column of [`super::Event::extra`] with the name.
pub(super) const NAME: &str = "process-name";
/// The column with the [session](super::Event::session) of an event, unless that is its process.
pub const SESSION: &str = "process-session";

/// The number of the first name in a file that also has numbers: far above those of clients, and exact as a float.
const FIRST_NAME_AMONG_NUMBERS: u64 = 9_000_000_000_000_000;

/// Texts that stand for a missing value in tables.
const MISSING: [&str; 8] = ["", "-", "nan", "inf", "n/a", "na", "null", "none"];

/// Returns true if a cell has no name. A spreadsheet writes its errors after `#`.
pub(super) fn is_missing(name: &str) -> bool {
    let is_error = name.starts_with('#') && name.ends_with(['!', '?', 'A']);
    is_error || !name.contains(char::is_alphanumeric) || MISSING.iter().any(|text| text.eq_ignore_ascii_case(name))
}

impl Clients {
    /// Returns the process of a written number or name, and true if it is a name.
    ///
    /// # Errors
    /// The text is no valid name, or the others have numbers.
    pub(super) fn find(&mut self, written: &str, separator: Option<u8>) -> Result<(Process, bool), String> {
        // Nearly all files have plain numbers.
        let takes_numbers = self.has_numbers || self.names.is_empty();
        if takes_numbers && let Some(number) = text::natural(written) {
            return Ok((self.number(number), false));
        }

        let name = written.trim();
        if name.trim_start_matches(':').eq_ignore_ascii_case("nemesis") {
            return Ok((Process::Nemesis, false));
        }

        // An empty problem means that there is nothing to add to the general message below.
        let problem = match spelling::whole(name, separator).map(u64::try_from) {
            Ok(Ok(number)) if takes_numbers => return Ok((self.number(number), false)),
            Ok(Err(_)) if name.starts_with('-') => "",
            Err(problem) if !problem.is_empty() && name.contains(['.', ',']) => problem,
            _ if is_missing(name) => "",
            _ => {
                let next = self.names.len() as u64 + if self.has_numbers { FIRST_NAME_AMONG_NUMBERS } else { 0 };
                let number = *self.names.entry(name.to_owned()).or_insert(next);
                return Ok((Process::Client(number), true));
            }
        };

        let problem = if problem.is_empty() { String::new() } else { format!(": {problem}") };
        Err(format!("expected an integer from 0, a name or `nemesis`, found `{written}`{problem}"))
    }

    /// Returns the process of a client with a number.
    pub(super) fn number(&mut self, number: u64) -> Process {
        self.has_numbers = true;
        Process::Client(number)
    }

    pub(super) fn has_names(&self) -> bool {
        !self.names.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_have_numbers_or_names() {
        let client = |number| Ok(Process::Client(number));
        let mut clients = Clients::default();
        let mut find = |name: &str| clients.find(name, None).map(|(process, _)| process);
        assert_eq!(["3", "1.0", "18446744073709551615"].map(&mut find), [client(3), client(1), client(u64::MAX)]);
        assert_eq!(find(":nemesis"), Ok(Process::Nemesis));

        for wrong in ["", "-1", "1.5", "1.23457E+11", "#", "#DIV/0!"] {
            assert!(find(wrong).is_err(), "{wrong}");
        }
        assert_eq!(["192.0.2.1:80", "3"].map(&mut find), [client(FIRST_NAME_AMONG_NUMBERS), client(3)]);

        let mut clients = Clients::default();
        let mut find = |name: &str| clients.find(name, None).map(|(process, _)| process);
        assert!(find("NaN").is_err());

        let ids = ["9f0c", "ann", " 9f0c ", "1234", "nemesis", "1234"].map(&mut find);
        assert_eq!(ids, [client(0), client(1), client(0), client(2), Ok(Process::Nemesis), client(2)]);
    }
}
