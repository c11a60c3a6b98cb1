//! The numbers that fall in the errors of a worker, while a system works off a backlog.
//!
//! A client declares a backlog by an error that is a count, such as `50 pending` or `pending: 50`. The phase also waits
//! while any other number does nothing but fall, since that only costs time. But it may as well be the lifetime of a token,
//! so it excuses nothing.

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
    /// The first and the lowest length that were declared. A backlog may grow for a moment in between.
    declared: Option<Backlog>,
    /// The last value of each number, by its position; none once it has risen, as a time or a random id soon does.
    others: Vec<Option<u64>>,
}

impl Countdown {
    /// Takes the next error, and returns the backlog that it declares, if that is shorter than ever before.
    pub(super) fn shrunk_backlog(&mut self, error: &str) -> Option<Backlog> {
        let length = declared_length(error)?;
        let backlog = self.declared.get_or_insert(Backlog { from: length, to: length });
        if length >= backlog.to {
            return None;
        }

        backlog.to = length;
        Some(*backlog)
    }

    /// Takes all that was said of the next failure, and returns true if a number in it has fallen, and never risen.
    pub(super) fn has_falling_number(&mut self, words: &str) -> bool {
        let numbers = words.split(|letter: char| !letter.is_ascii_digit()).filter_map(|digits| digits.parse().ok());
        let mut has_fallen = false;

        for (position, number) in numbers.take(MAX_NUMBERS).enumerate() {
            match self.others.get_mut(position) {
                Some(last) => {
                    has_fallen |= last.is_some_and(|last| number < last);
                    *last = last.filter(|last| number <= *last).and(Some(number));
                }
                None => self.others.push(Some(number)),
            }
        }
        has_fallen
    }
}

/// Returns the number with which an error begins, or the one that is all that follows its label.
pub(super) fn declared_length(error: &str) -> Option<u64> {
    let is_label = |text: &str| text.chars().all(|letter| letter.is_alphabetic() || " -_".contains(letter));
    let labelled = error.split_once([':', '=']).filter(|(label, _)| is_label(label));

    let number = match labelled {
        Some((_, number)) => number.trim(),
        None => error.split_once(' ')?.0,
    };
    number.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the positions of the errors that are progress by one of the two rules.
    fn progress(form: &str, numbers: &[u64], rule: fn(&mut Countdown, &str) -> bool) -> Vec<usize> {
        let mut countdown = Countdown::default();
        let advances = |at: &usize| rule(&mut countdown, &form.replace("NUMBER", &numbers[*at].to_string()));
        (0..numbers.len()).filter(advances).collect()
    }

    fn has_shrunk(countdown: &mut Countdown, error: &str) -> bool {
        countdown.shrunk_backlog(error).is_some()
    }

    #[test]
    fn a_backlog_may_grow_for_a_moment() {
        let lengths = [9, 8, 8, 7, 6, 7, 5];
        for form in ["NUMBER pending", "NUMBER jobs are still to do", "pending: NUMBER", "jobs still to do=NUMBER"] {
            assert_eq!(progress(form, &lengths, has_shrunk), [1, 3, 4, 6], "{form}");

            let mut countdown = Countdown::default();
            let backlogs = lengths.map(|length| countdown.shrunk_backlog(&form.replace("NUMBER", &length.to_string())));
            assert_eq!(backlogs[6], Some(Backlog { from: 9, to: 5 }), "{form}");
        }
    }

    #[test]
    fn any_other_number_is_waited_for_but_is_no_backlog() {
        for form in [
            "queue 1: NUMBER pending",
            "lag NUMBERms",
            "corrupt; token expires in: NUMBER",
            "409 corrupt; your token expires in NUMBER s",
            "retry: NUMBER s",
        ] {
            assert_eq!(progress(form, &[3, 2, 1], Countdown::has_falling_number), [1, 2], "{form}");
            assert_eq!(progress(form, &[3, 2, 1], has_shrunk), [0; 0], "{form}");
        }
    }

    #[test]
    fn a_countdown_that_starts_over_is_progress_only_once() {
        for rule in [has_shrunk, Countdown::has_falling_number] {
            assert_eq!(progress("NUMBER left", &[3, 2, 1, 3, 2, 1, 3, 2, 1], rule), [1, 2]);
        }
    }

    #[test]
    fn a_number_that_has_risen_is_not_waited_for() {
        assert_eq!(progress("request NUMBER", &[50, 70, 40, 30], Countdown::has_falling_number), [0; 0]);
    }
}
