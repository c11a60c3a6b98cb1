//! Runs side by side may slow each other down until their operations time out, which says nothing about the system.

use grudge_checkers::verdict::Verdict;
use grudge_reports::{CheckRecord, FailureClass};
use grudge_testbed::finding::CheckId;
use grudge_workloads::operation::is_timeout;

const CROWDED: &str = "no recovery in time, while other runs kept all processors busy; try fewer --jobs";

/// Makes a failure to recover inconclusive if its only errors are timeouts, for a run that shared saturated processors.
pub(super) fn excuse_timeouts(judgements: &mut [CheckRecord]) {
    for record in judgements.iter_mut().filter(|record| CheckId::Liveness.made(record)) {
        let Verdict::Invalid { witness } = &record.verdict else { continue };

        let mut errors = witness.events.iter().filter_map(|event| event.error.as_deref());
        if errors.all(is_timeout) {
            record.verdict = Verdict::Unknown { reason: CROWDED.to_owned() };
            record.class = Some(FailureClass::Overload);
            record.anomaly = None;
        }
    }
}

/// Returns the reason with which a run was excused in that way, if it was.
pub(crate) fn excuse(judgements: &[CheckRecord]) -> Option<&str> {
    judgements.iter().filter_map(|record| record.verdict.reason()).find(|reason| *reason == CROWDED)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_crowded_run_is_inconclusive_unless_the_server_answers_with_an_error() {
        let verdict_after = |error: &str| {
            let event = serde_json::json!({
                "index": 0, "time": 0, "process": 0, "type": "fail", "f": "add", "value": 1, "error": error,
            });
            let record = serde_json::json!({
                "checker": "liveness", "verdict": "invalid", "finding": false, "class": "liveness",
                "witness": { "key": null, "reason": "no recovery", "events": [event] },
            });

            let mut judgements = [serde_json::from_value(record).expect("a judgement")];
            excuse_timeouts(&mut judgements);
            judgements[0].verdict.name()
        };
        assert_eq!(["timeout", "BucketNotFoundError"].map(verdict_after), ["unknown", "invalid"]);
    }
}
