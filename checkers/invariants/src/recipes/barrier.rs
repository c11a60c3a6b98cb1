//! Barriers. Each key is used for one round. Both checks take linear time.
//!
//! | check | `f` | must hold |
//! |---|---|---|
//! | `barrier` | `raise`, `lower`, `wait` | a `wait` that begins after a `raise` returns only after a `lower` has begun |
//! | `double-barrier` | `enter` with the number of members, `leave` | no `enter` returns before that many have begun, and no `leave` before all that succeed have begun |

use grudge_checkers_core::diagnosis::Diagnosis;
use grudge_checkers_core::profile::Profile;
use grudge_checkers_core::verdict::Witness;
use grudge_checkers_history::{History, Operation, Outcome, by_key};

use super::outcome::{RecipeResult, argument, named, precedes, succeeded};
use crate::jepsen::unexpected;

pub(super) const PROFILE: Profile = Profile::of(&["raise", "lower", "wait"]).without_values();
pub(super) const DOUBLE: Profile = Profile::of(&["enter", "leave"]);

/// Checks that no client passes a barrier while it is raised.
pub(super) fn single(_: &History, operations: &[Operation<'_>]) -> Result<RecipeResult, String> {
    let mut result = RecipeResult::default();
    let mut second_round = None;
    for (key, round) in by_key(operations.to_vec()) {
        let [raises, lowers, waits] = by_name(&round, ["raise", "lower", "wait"])?;

        // Only a `raise` that succeeded surely closes the barrier, but a `lower` of unknown outcome may open it.
        let Some(raise) = raises.iter().copied().find(succeeded) else { continue };
        let lower = lowers.into_iter().find(|lower| lower.outcome() != Outcome::Fail);

        let is_again = |raise: &&Operation<'_>| succeeded(raise) && lower.is_some_and(|lower| precedes(&lower, raise));
        second_round = second_round.or(raises.iter().find(is_again).map(second_round_at));

        // A `wait` that began before the `raise` returned may have found the barrier open.
        for wait in waits.into_iter().filter(|wait| succeeded(wait) && precedes(&raise, wait)) {
            result.checked += 1;
            if lower.is_none_or(|lower| precedes(&wait, &lower)) {
                let reason = format!(
                    "{} passed the barrier that {} had raised, before it was lowered",
                    named(&wait),
                    named(&raise)
                );

                let shown = [raise, wait].into_iter().chain(lower);
                result.violation =
                    Some(Diagnosis::detailed("passage of a raised barrier", Witness::of(key, reason, shown)));
                return Ok(result);
            }
        }
    }

    second_round.map_or(Ok(result), Err)
}

/// Formats the error for an operation that uses a barrier a second time.
fn second_round_at(operation: &Operation<'_>) -> String {
    format!(
        "{}: this `{}` begins a second round; each round needs a `key` of its own",
        operation.events(),
        operation.f()
    )
}

/// Checks that the members of a double barrier enter together and leave together.
pub(super) fn double(_: &History, operations: &[Operation<'_>]) -> Result<RecipeResult, String> {
    let mut result = RecipeResult::default();
    for (key, round) in by_key(operations.to_vec()) {
        let [enters, mut leaves] = by_name(&round, ["enter", "leave"])?;

        // The member that entered first has seen the fewest arrivals, so it is enough to check that one.
        let Some(first) = enters.iter().copied().filter(succeeded).min_by_key(|enter| enter.ret) else { continue };
        let size = argument::<usize>(&first)?;
        let arrived = enters.partition_point(|enter| !precedes(&first, enter));

        // A barrier for one member cannot be violated.
        result.checked += usize::from(size > 1);

        // If any member left before another began to, then the first to return did so before the last call.
        leaves.retain(succeeded);
        let first_returned = leaves.iter().min_by_key(|leave| leave.ret);
        let last_called = leaves.last();

        let further = enters.iter().filter(|enter| succeeded(enter)).nth(size);
        if let Some(enter) = further.filter(|enter| first_returned.is_some_and(|leave| precedes(leave, enter))) {
            return Err(second_round_at(enter));
        }

        let (detail, reason, shown) = match (first_returned, last_called) {
            _ if arrived < size => (
                "early entry",
                format!("{} entered when only {arrived} of {size} members had arrived", named(&first)),
                enters,
            ),
            (Some(early), Some(late)) if precedes(early, late) => (
                "early exit",
                format!("{} had left before {} began to leave", named(early), named(late)),
                vec![*early, *late],
            ),
            _ => continue,
        };

        result.violation = Some(Diagnosis::detailed(detail, Witness::of(key, reason, shown)));
        return Ok(result);
    }

    Ok(result)
}

/// Splits a round into one list for each name. Any other name is an error.
fn by_name<'h, const N: usize>(round: &[Operation<'h>], names: [&str; N]) -> Result<[Vec<Operation<'h>>; N], String> {
    match round.iter().find(|operation| !names.contains(&operation.f())) {
        Some(other) => Err(unexpected(other, &format!("`{}`", names.join("` or `")))),
        None => Ok(names.map(|name| round.iter().copied().filter(|operation| operation.f() == name).collect())),
    }
}
