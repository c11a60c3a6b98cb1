//! Notices a number that keeps falling in the answers to calls that fail, such as the length of a backlog. A system that
//! gives such answers is on its way, although no operation succeeds yet.

use std::collections::BTreeMap;

/// A number counts down if it has fallen more than so many times as often as it has risen. A latency or a random id
/// does both equally often, and a backlog may grow for a moment.
const FALLS_PER_RISE: u32 = 2;

/// The most numbers of one name that are watched in an answer. A long list has ids, and no counts.
const MAX_NAMESAKES: usize = 8;

/// The word before a number, and how many numbers of its text have had that word before.
type Place = (String, usize);

/// The numbers in the answers that one worker has got.
#[derive(Default)]
pub(super) struct Countdown {
    answers: u32,
    courses: BTreeMap<Place, Course>,
}

struct Course {
    /// The number of answers in a row that have had it.
    answers: u32,
    first: u64,
    last: u64,
    lowest: u64,
    falls: u32,
    rises: u32,
}

impl Countdown {
    /// Takes the next answer, and returns the number that counts down and is lower in it than ever before, if one is.
    pub(super) fn advance(&mut self, answer: &str) -> Option<FallingNumber> {
        self.answers += 1;

        // Places that do not come again are forgotten, since a random text has ever new ones.
        let mut earlier = std::mem::take(&mut self.courses);
        let mut falling = None;

        for (place, number) in numbers(answer) {
            let mut course = earlier.remove(&place).unwrap_or(Course::at(number));

            // A part of a random id is a number now and then, and may then fall by chance.
            if course.advances(number) && course.answers > self.answers / 2 {
                falling = Some(FallingNumber { from: course.first, to: number });
            }
            self.courses.insert(place, course);
        }
        falling
    }
}

/// A number that counts down.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FallingNumber {
    pub(crate) from: u64,
    pub(crate) to: u64,
}

impl Course {
    fn at(number: u64) -> Course {
        Course { answers: 0, first: number, last: number, lowest: number, falls: 0, rises: 0 }
    }

    fn advances(&mut self, number: u64) -> bool {
        self.answers += 1;
        self.falls += u32::from(number < self.last);
        self.rises += u32::from(number > self.last);
        self.last = number;

        let is_lowest = number < self.lowest;
        self.lowest = self.lowest.min(number);
        is_lowest && self.falls > FALLS_PER_RISE * self.rises
    }
}

/// Returns the whole numbers of a text, which may have a unit.
fn numbers(text: &str) -> Vec<(Place, u64)> {
    let words = text.split(|letter: char| !letter.is_alphanumeric() && letter != '_').filter(|word| !word.is_empty());

    let mut numbers = Vec::new();
    let mut namesakes = BTreeMap::<&str, usize>::new();
    let mut name = "";

    for word in words {
        let Ok(number) = word.trim_end_matches(char::is_alphabetic).parse() else {
            name = word;
            continue;
        };

        let count = namesakes.entry(name).or_default();
        if *count < MAX_NAMESAKES {
            numbers.push(((name.to_owned(), *count), number));
            *count += 1;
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
        answers
            .into_iter()
            .enumerate()
            .filter(|(_, answer)| countdown.advance(answer).is_some())
            .map(|(at, _)| at)
            .collect()
    }

    #[test]
    fn a_shrinking_backlog_is_progress_beside_numbers_that_rise() {
        let answer = |(time, left)| format!(r#"200 {{"time":{time},"paid":[4,{time}],"pending":{left}}}"#);
        assert_eq!(progress([9, 8, 8, 7, 6, 7, 5].into_iter().enumerate().map(answer)), [1, 3, 4, 6]);
    }

    #[test]
    fn the_number_may_stand_anywhere_and_have_a_unit() {
        for form in [
            "NUMBER jobs are pending",
            "queue 1: NUMBER pending",
            "lag NUMBERms",
            r#"[{"pending":0},{"pending":NUMBER}]"#,
        ] {
            let answer = |left: &str| form.replace("NUMBER", left);
            assert_eq!(progress(["3", "2", "1"].map(answer)), [1, 2], "{form}");
        }
    }

    #[test]
    fn a_number_that_goes_up_and_down_is_no_progress_at_its_lowest() {
        assert!(progress([5, 9, 4, 8, 3, 7, 2].map(|took| format!("pending 3, took {took}"))).is_empty());
    }

    #[test]
    fn an_id_that_is_a_number_now_and_then_is_no_progress() {
        assert!(progress(["a1f3", "c07b", "962a", "715f", "e5d1"].map(|id| format!("id {id}"))).is_empty());
    }

    #[test]
    fn a_countdown_that_starts_over_is_progress_only_once() {
        assert_eq!(progress([3, 2, 1, 3, 2, 1, 3, 2, 1].map(|left| format!("retry in {left}"))), [1, 2]);
    }
}
