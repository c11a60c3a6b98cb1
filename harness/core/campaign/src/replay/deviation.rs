//! Compares the faults of a try with the recorded ones. A try in which they came otherwise proves nothing.

use grudge_testbed::fault::FaultKind;
use grudge_testbed::nemesis::Schedule;

use super::injected::Injected;

/// Two faults that overlapped, or were apart, by fewer seconds may do either: no two runs are timed more exactly.
const TOLERANCE: f64 = 0.25;

/// Describes the first way in which the faults of a try differ from the recorded ones: in number, order or overlap.
pub(super) fn first(recorded: &Schedule, replayed: &Schedule) -> Option<String> {
    let recorded = Injected::all(recorded);
    let replayed = Injected::all(replayed);
    if recorded.len() != replayed.len() {
        return Some(format!("{} of the {} recorded faults were injected", replayed.len(), recorded.len()));
    }

    let pairs: Vec<_> = recorded.into_iter().zip(replayed).collect();
    if let Some(&(old, new)) = pairs.iter().find(|(old, new)| old.fault.drawn.kind() != new.fault.drawn.kind()) {
        return Some(format!("`{}` came in the place of {}", new.fault.drawn, describe(old)));
    }

    for (index, &(old, new)) in pairs.iter().enumerate() {
        for &(later_old, later_new) in &pairs[index + 1..] {
            let change = match (old.end_before(later_old), new.end_before(later_new)) {
                // All further faults began later still.
                (Some(_), Some(_)) => break,
                (None, Some(_)) if has_to_overlap(old, later_old) => {
                    "overlapped in the recorded run, and did not in this one"
                }
                (Some(_), None) if overlap(old, later_old) < -TOLERANCE => {
                    "followed each other in the recorded run, and overlapped here"
                }
                _ => continue,
            };
            return Some(format!("{} and {} {change}", describe(old), describe(later_old)));
        }
    }
    None
}

/// Returns true if it was more than chance that a fault was still in force when a later one began.
fn has_to_overlap(own: Injected<'_>, later: Injected<'_>) -> bool {
    // A held call is a place in a program. A fault hits that place or misses it, however short the time is.
    own.fault.drawn.kind() == FaultKind::Stall || own.is_kept_until(later) || overlap(own, later) >= TOLERANCE
}

/// Returns the seconds by which a fault outlasted the beginning of a later one; negative if it had ended before.
fn overlap(own: Injected<'_>, later: Injected<'_>) -> f64 {
    own.fault.stop.unwrap_or(f64::INFINITY) - later.fault.start
}

fn describe(one: Injected<'_>) -> String {
    format!("`{}` of {:.1} s", one.fault.drawn, one.fault.start)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a schedule of faults of one second, each given by its kind and its start.
    fn schedule(faults: &[(&str, f64)]) -> Schedule {
        let entry = |(kind, start): &(&str, f64)| {
            let stop = start + 1.0;
            format!("[[fault]]\nstart = {start:?}\nstop = {stop:?}\nwhen = {{ at = '1s' }}\ndrawn.{kind} = 'one'\n")
        };
        toml::from_str(&faults.iter().map(entry).collect::<String>()).expect("a schedule")
    }

    #[test]
    fn faults_that_only_came_later_are_the_same() {
        let recorded = schedule(&[("kill", 1.0), ("pause", 1.5), ("kill", 5.0)]);
        assert_eq!(first(&recorded, &schedule(&[("kill", 3.0), ("pause", 3.2), ("kill", 9.0)])), None);
    }

    #[test]
    fn a_fault_that_was_kept_until_the_next_has_to_overlap_with_it_however_briefly() {
        let mut recorded = schedule(&[("pause", 1.0), ("kill", 2.0)]);
        let apart = schedule(&[("pause", 1.0), ("kill", 2.001)]);
        assert_eq!(first(&recorded, &apart), None);

        recorded.faults[0].until = toml::from_str("next = 1").ok();
        assert!(first(&recorded, &apart).is_some_and(|it| it.contains("overlapped in the recorded run")));
        assert_eq!(first(&recorded, &recorded), None);
    }

    #[test]
    fn another_number_order_or_overlap_is_named() {
        let together = schedule(&[("kill", 3.0), ("pause", 3.0)]);
        let apart = schedule(&[("kill", 4.1), ("pause", 8.1)]);
        for (recorded, replayed, words) in [
            (&together, &apart, "overlapped in the recorded run"),
            (&apart, &together, "followed each other"),
            (&together, &schedule(&[("pause", 3.0), ("kill", 3.0)]), "in the place of"),
            (&together, &schedule(&[("kill", 3.0)]), "1 of the 2"),
        ] {
            let deviation = first(recorded, replayed);
            assert!(deviation.as_ref().is_some_and(|it| it.contains(words)), "{words}: {deviation:?}");
        }
    }
}
