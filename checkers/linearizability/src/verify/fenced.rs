//! Reference model of the fenced mutex.

use grudge_checkers_history::{Operation, Outcome};

use super::{Part, Replay};
use crate::models::FencedMutex;

impl Replay for FencedMutex {
    /// The highest token and the current one.
    type Memory = (Option<i64>, Option<i64>);

    fn start(&self) -> Self::Memory {
        (None, None)
    }

    /// A release without a token says nothing, so an order may have it or not.
    fn part(&self, operation: &Operation<'_>) -> Part {
        let says_nothing = operation.f() == "release" && token_of(operation).is_none();
        match operation.outcome() {
            Outcome::Ok if !says_nothing => Part::Must,
            Outcome::Ok | Outcome::Info => Part::May,
            Outcome::Fail => Part::Never,
        }
    }

    fn apply(&self, (highest, current): &mut Self::Memory, operation: &Operation<'_>) -> bool {
        let token = token_of(operation);

        match (operation.f(), token) {
            ("acquire", Some(_)) if token > *highest => {
                *highest = token;
                *current = token;
            }
            // The token is unknown: no process uses it, and the next may be as low as this one could have been.
            ("acquire", None) => *current = None,
            ("prove", Some(_)) if token == *current => {}
            ("release", Some(_)) if token == *current => *current = None,
            ("release", None) => {}
            _ => return false,
        }

        true
    }

    /// A proof and a release need their own acquisition. Leaving out any other operation makes nothing illegal.
    fn depends(&self, operation: &Operation<'_>, on: &Operation<'_>) -> bool {
        operation.f() != "acquire" && on.f() == "acquire" && token_of(operation) == token_of(on)
    }
}

/// Returns the token that an `acquire` has returned or another operation has taken, or else the one in its other event.
fn token_of(operation: &Operation<'_>) -> Option<i64> {
    let completion = operation.success();
    let returned = completion.and_then(|completion| completion.value.as_i64());
    let taken = operation.invoke.value.as_i64();
    if operation.f() == "acquire" { returned.or(taken) } else { taken.or(returned) }
}
