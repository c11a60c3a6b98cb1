//! The backlog that a client waits for. It declares one by an error that is a count, such as `50 pending`.
//!
//! Clients of earlier releases could have the number anywhere in their error. The phase still waits while any number
//! falls, since that only costs time. But one in a sentence may as well be the lifetime of a token, so it excuses nothing.

/// The most words that may label a count which comes after them, as in `jobs left: 50`.
const MAX_LABEL_WORDS: usize = 2;
/// The most numbers of an error that are watched.
const MAX_NUMBERS: usize = 8;

/// A backlog that has shrunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Backlog {
    pub(crate) from: u64,
    pub(crate) to: u64,
}

/// The numbers in the errors of one worker.
#[derive(Default)]
pub(super) struct Countdown {
    /// The lowest that each number has been, by its position in the error.
    lowest: Vec<u64>,
    /// The length of the backlog when it was first declared.
    first_length: Option<u64>,
    shrunk: Option<Backlog>,
}

impl Countdown {
    /// Takes the next error, and returns true if one of its numbers is lower than ever before.
    pub(super) fn advance(&mut self, error: &str) -> bool {
        let length = declared_length(error);
        self.first_length = self.first_length.or(length);

        let is_shorter = |length: &u64| self.lowest.first().is_some_and(|lowest| length < lowest);
        self.shrunk = self.first_length.zip(length.filter(is_shorter)).map(|(from, to)| Backlog { from, to });

        let numbers = error.split(|letter: char| !letter.is_ascii_digit()).filter_map(|digits| digits.parse().ok());
        let mut has_fallen = false;

        for (position, number) in numbers.take(MAX_NUMBERS).enumerate() {
            match self.lowest.get_mut(position) {
                Some(lowest) if number < *lowest => {
                    *lowest = number;
                    has_fallen = true;
                }
                Some(_) => {}
                None => self.lowest.push(number),
            }
        }
        has_fallen
    }

    /// Returns the backlog that the last error has declared, if it is shorter than ever before.
    pub(super) fn shrunk_backlog(&self) -> Option<Backlog> {
        self.shrunk
    }
}

/// Returns the number with which an error begins, or with which it ends after a label.
fn declared_length(error: &str) -> Option<u64> {
    let words: Vec<&str> = error.split([' ', ':', '=']).filter(|word| !word.is_empty()).collect();
    let [first, .., last] = words[..] else { return None };

    let is_label = words.len() <= MAX_LABEL_WORDS + 1;
    first.parse().ok().or(last.parse().ok().filter(|_| is_label))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the positions of the errors that are progress, and the backlog after the last.
    fn follow(form: &str, numbers: &[u64]) -> (Vec<usize>, Option<Backlog>) {
        let mut countdown = Countdown::default();
        let advances = |at: &usize| countdown.advance(&form.replace("NUMBER", &numbers[*at].to_string()));
        let progress = (0..numbers.len()).filter(advances).collect();
        (progress, countdown.shrunk_backlog())
    }

    #[test]
    fn a_backlog_may_grow_for_a_moment() {
        let shrunk = Some(Backlog { from: 9, to: 5 });
        for form in ["NUMBER pending", "NUMBER jobs are still to do", "pending: NUMBER", "jobs left=NUMBER"] {
            assert_eq!(follow(form, &[9, 8, 8, 7, 6, 7, 5]), (vec![1, 3, 4, 6], shrunk), "{form}");
        }
    }

    #[test]
    fn any_other_number_is_waited_for_but_is_no_backlog() {
        for form in ["queue 1: NUMBER pending", "lag NUMBERms", "409 corrupt; your token expires in NUMBER s"] {
            assert_eq!(follow(form, &[3, 2, 1]), (vec![1, 2], None), "{form}");
        }
    }

    #[test]
    fn a_countdown_that_starts_over_is_progress_only_once() {
        assert_eq!(follow("NUMBER left", &[3, 2, 1, 3, 2, 1, 3, 2, 1]), (vec![1, 2], None));
    }
}
