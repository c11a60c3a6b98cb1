//! Time until elements were visible to all reads, as Jepsen's *set-full* measures it.

use std::time::Duration;

use grudge_checkers_history::History;

use super::elements::{ElementOutcome, SetElements};

/// Latencies in nanoseconds, with their elements.
#[derive(Default)]
pub(super) struct Latencies {
    known: usize,
    /// Time from which an element was known to the last read that missed it and was followed by one that showed it.
    stable: Vec<(u64, String)>,
    /// For lost elements, time from which one was known to the last read that showed it.
    lost: Vec<(u64, String)>,
}

impl Latencies {
    pub(super) fn add(&mut self, set: &SetElements<'_>, history: &History) {
        for element in set.elements.iter().filter(|element| element.outcome() != ElementOutcome::Unknown) {
            self.known += 1;

            // Latencies count from the event at which the element became known.
            let since = |time: u64| time.saturating_sub(history.events[element.known].time);
            let shown = element.shown.map(|shown| (shown.call, shown.invoke.time));
            if element.outcome() == ElementOutcome::Lost {
                self.lost.push((shown.map_or(0, |(_, time)| since(time)), element.value.to_string()));
            } else if let Some(behind) =
                element.behind.filter(|behind| shown.is_some_and(|(call, _)| behind.call < call))
            {
                self.stable.push((since(behind.invoke.time), element.value.to_string()));
            }
        }
    }

    /// Returns the time of each element that was not lost, in ascending order. It is zero if no read has missed it.
    pub(super) fn of_all_elements(self) -> Vec<Duration> {
        let mut times = vec![Duration::ZERO; self.known - self.stable.len() - self.lost.len()];
        times.extend(self.stable.iter().map(|(time, _)| Duration::from_nanos(*time)));
        times.sort_unstable();
        times
    }

    /// Formats a line for elements that reappeared, and one for lost ones.
    pub(super) fn lines(self) -> Vec<String> {
        let Latencies { known, stable, lost } = self;
        let line = |what: &str, mut times: Vec<(u64, String)>| {
            times.sort_unstable();
            let (longest, element) = times.last().filter(|(longest, _)| *longest > 0)?;
            let count = times.len();
            let median = milliseconds(times[times.len() / 2].0);
            let longest = milliseconds(*longest);

            Some(format!(
                "{count} of {known} elements {what}: {median} ms at the median, {longest} ms at most (element {element})"
            ))
        };

        let stable = line("were missed for some time after they were known", stable);
        let lost = line("were seen for some time and then lost", lost);
        stable.into_iter().chain(lost).collect()
    }
}

fn milliseconds(nanoseconds: u64) -> String {
    format!("{:.1}", nanoseconds as f64 / 1e6)
}
