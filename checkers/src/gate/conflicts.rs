//! Session guarantees that contradict each other.
//!
//! Without versions, such a conflict shows that one of them is broken, but not which. The check of a log needs its
//! counterexample to search for a better order of the calls, so it is withdrawn only at the end.

use grudge_checkers_core::verdict::Verdict;

use super::Judged;
use crate::ladder::CONFLICT;

/// Withdraws a violation of one guarantee that may as well be one of another.
pub(super) fn admit(judged: &mut Judged) {
    let Verdict::Invalid { witness } = &judged.judgement.verdict else { return };

    if judged.name.as_ref().is_some_and(|name| name.anomaly == CONFLICT) {
        let conflict = &witness.reason;
        judged.withdraw(format!(
            "this or another session guarantee is broken, and only versions could tell which: {conflict}"
        ));
    }
}
