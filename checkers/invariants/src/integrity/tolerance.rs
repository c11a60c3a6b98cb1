//! The writes that a test allows a fault to take away.

use std::ops::RangeInclusive;
use std::time::Duration;

use grudge_checkers_history::{Event, Kind, Operation, Process};
use serde_json::Value;

/// The times in which acknowledged writes may be lost, in nanoseconds. The starts and the ends both ascend.
pub(super) struct Tolerance(Vec<RangeInclusive<u64>>);

impl Tolerance {
    /// Allows the loss of what was acknowledged at most `max_loss` before a fault took effect.
    pub(super) fn of(events: &[Event], max_loss: Option<Duration>) -> Tolerance {
        let Some(max_loss) = max_loss else { return Tolerance(Vec::new()) };
        let max_loss = u64::try_from(max_loss.as_nanos()).unwrap_or(u64::MAX);

        let mut windows: Vec<RangeInclusive<u64>> = Vec::new();
        let mut open = 0_usize;
        let mut start = 0;
        for event in events.iter().filter(|event| event.process == Process::Nemesis) {
            // A fault strikes at an unknown time between the two rows of its start. `restart` strikes until it stops.
            let has_struck = match (event.f.as_str(), event.kind) {
                (f, Kind::Invoke) => {
                    if f.starts_with("start") {
                        start = if open == 0 { event.time.saturating_sub(max_loss) } else { start };
                        open += 1;
                    }
                    false
                }
                ("start-restart", Kind::Ok) => false,
                (f, _) => f.starts_with("start") || f == "stop-restart",
            };

            if has_struck && open > 0 {
                open -= 1;

                // A fault that was refused has not happened.
                let was_refused = event.kind == Kind::Fail && event.value["unproven"] != true;
                if !was_refused && !has_cut_only_clients(event) {
                    windows.push(start..=event.time);
                }
            }
        }

        if open > 0 {
            windows.push(start..=u64::MAX);
        }
        Tolerance(windows)
    }

    /// Returns true if a write may be lost.
    pub(super) fn excuses(&self, write: &Operation<'_>) -> bool {
        let acknowledged = write.completion.unwrap_or(write.invoke).time;
        let next = self.0.partition_point(|window| *window.end() < write.invoke.time);
        self.0.get(next).is_some_and(|window| *window.start() <= acknowledged)
    }
}

/// Returns true for the receipt of a partition that has left all nodes in touch with each other. They then have no
/// reason to lose anything.
fn has_cut_only_clients(receipt: &Event) -> bool {
    let is_of_clients = |link: &Value| link.as_str().is_some_and(|link| link.split('→').any(|end| end == "clients"));

    let silent = receipt.value["evidence"]["links"]["silent"].as_array();
    receipt.f == "start-partition" && silent.is_some_and(|links| !links.is_empty() && links.iter().all(is_of_clients))
}

#[cfg(test)]
mod tests {
    use grudge_checkers_history::csv;

    use super::*;

    /// Returns the number of the windows that a partition of these links opens.
    fn windows(silent: &str) -> usize {
        let receipt = format!(r#"{{"evidence":{{"links":{{"silent":[{silent}]}}}}}}"#).replace('"', "\"\"");
        let text = format!(
            "time,process,type,f,value\n5,nemesis,invoke,start-partition,\n6,nemesis,ok,start-partition,\"{receipt}\"\n"
        );

        let (history, _) = csv::read(text.as_bytes());
        Tolerance::of(&history.events, Some(Duration::from_secs(1))).0.len()
    }

    #[test]
    fn a_partition_that_only_cuts_off_the_clients_excuses_no_loss() {
        assert_eq!([r#""n1→clients","clients→n1""#, r#""n1→clients","n1→n2""#].map(windows), [0, 1]);
    }
}
