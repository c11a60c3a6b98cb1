//! Notices a number that keeps falling in the answers to calls that fail, such as the length of a backlog. A system that
//! gives such answers is on its way, although no operation succeeds yet.

use std::collections::BTreeMap;

/// A number counts down if it has fallen more than so many times as often as it has risen. A latency or a random id
/// does both equally often, and a backlog may grow for a moment.
const FALLS_PER_RISE: u32 = 2;

/// The numbers in the answers that one worker has got, by their names.
#[derive(Default)]
pub(super) struct Countdown(BTreeMap<String, Course>);

struct Course {
    last: u64,
    lowest: u64,
    falls: u32,
    rises: u32,
}

impl Countdown {
    /// Takes the next answer, and returns true if a number that counts down is lower in it than ever before.
    pub(super) fn advances(&mut self, answer: &str) -> bool {
        // Names that do not come again are forgotten, since a random text has ever new ones.
        let mut earlier = std::mem::take(&mut self.0);
        let mut has_advanced = false;

        for (name, number) in named_numbers(answer) {
            let mut course =
                earlier.remove(name).unwrap_or(Course { last: number, lowest: number, falls: 0, rises: 0 });
            has_advanced |= course.advances(number);
            self.0.insert(name.to_owned(), course);
        }
        has_advanced
    }
}

impl Course {
    fn advances(&mut self, number: u64) -> bool {
        self.falls += u32::from(number < self.last);
        self.rises += u32::from(number > self.last);
        self.last = number;

        let is_lowest = number < self.lowest;
        self.lowest = self.lowest.min(number);
        is_lowest && self.falls > FALLS_PER_RISE * self.rises
    }
}

/// Returns the first whole number after each word of a text, with that word as its name.
fn named_numbers(text: &str) -> BTreeMap<&str, u64> {
    let words = text.split(|letter: char| !letter.is_alphanumeric() && letter != '_').filter(|word| !word.is_empty());

    let mut numbers = BTreeMap::new();
    let mut name = "";
    for word in words {
        match word.parse() {
            Ok(number) => drop(numbers.entry(name).or_insert(number)),
            Err(_) => name = word,
        }
    }
    numbers
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the positions of the answers that are progress.
    fn progress(answers: impl IntoIterator<Item = String>) -> Vec<usize> {
        let mut countdown = Countdown::default();
        answers.into_iter().enumerate().filter(|(_, answer)| countdown.advances(answer)).map(|(at, _)| at).collect()
    }

    #[test]
    fn a_shrinking_backlog_is_progress_beside_numbers_that_rise() {
        let answer = |(time, left)| format!(r#"200 {{"time":{time},"paid":[4,{time}],"pending":{left}}}"#);
        assert_eq!(progress([9, 8, 8, 7, 6, 7, 5].into_iter().enumerate().map(answer)), [1, 3, 4, 6]);
    }

    #[test]
    fn the_number_may_come_first() {
        assert_eq!(progress([3, 2, 1].map(|left| format!("{left} jobs are pending"))), [1, 2]);
    }

    #[test]
    fn a_number_that_goes_up_and_down_is_no_progress_at_its_lowest() {
        assert!(progress([5, 9, 4, 8, 3, 7, 2].map(|took| format!("pending 3, took {took}"))).is_empty());
    }

    #[test]
    fn a_countdown_that_starts_over_is_progress_only_once() {
        assert_eq!(progress([3, 2, 1, 3, 2, 1, 3, 2, 1].map(|left| format!("retry in {left}"))), [1, 2]);
    }
}
