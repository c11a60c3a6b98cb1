//! The search for a smallest set of faults with which a test still fails. It runs nothing itself.
//!
//! A fault that is left out stays out. Otherwise two faults of which either suffices would each look needless. The method
//! is delta debugging (Zeller and Hildebrandt, "Simplifying and Isolating Failure-Inducing Input", 2002).

use grudge_testbed::console::exit::Failure;

/// The most ways to replace one fault that are named.
const MAX_SUBSTITUTES: usize = 3;

/// Runs a test with some of its faults, which are given by their indices in ascending order.
pub(super) trait Oracle {
    /// Returns true if one of so many runs shows the violation.
    fn fails(&mut self, faults: &[usize], tries: u32) -> Result<bool, Failure>;
}

/// Returns a set with which the test has failed, and without any one fault of which it has passed so many tries.
/// The test is known to fail with `all`.
pub(super) fn smallest(all: &[usize], tries: u32, oracle: &mut dyn Oracle) -> Result<Vec<usize>, Failure> {
    if all.is_empty() || oracle.fails(&[], tries)? {
        return Ok(Vec::new());
    }

    // Most faults go at the first try, which spares the further tries for those that stay.
    let mut found = reduced(all, 1, oracle)?;
    loop {
        found = reduced(&found, tries, oracle)?;
        match smaller_elsewhere(all, &found, oracle)? {
            Some(smaller) => found = smaller,
            None => return Ok(found),
        }
    }
}

/// Leaves out halves, quarters and at last single faults, the latest first, until none can go.
pub(super) fn reduced(faults: &[usize], tries: u32, oracle: &mut dyn Oracle) -> Result<Vec<usize>, Failure> {
    let mut kept = faults.to_vec();
    let mut size = kept.len();

    while !kept.is_empty() {
        let before = kept.len();
        size = size.min(before).div_ceil(2);

        for start in (0..before).step_by(size).rev() {
            let mut rest = kept.clone();
            rest.drain(start..kept.len().min(start + size));

            if oracle.fails(&rest, tries)? {
                kept = rest;
            }
        }

        if size == 1 && kept.len() == before {
            break;
        }
    }
    Ok(kept)
}

/// Looks for a smaller set among those that lack one fault of a set. A test may fail in two ways, and the way that was
/// found first may take more faults.
fn smaller_elsewhere(all: &[usize], found: &[usize], oracle: &mut dyn Oracle) -> Result<Option<Vec<usize>>, Failure> {
    if found.len() <= 1 {
        return Ok(None);
    }

    for fault in found {
        let others = without(all, *fault);
        if oracle.fails(&others, 1)? {
            let other = reduced(&others, 1, oracle)?;
            if other.len() < found.len() {
                return Ok(Some(other));
            }
        }
    }
    Ok(None)
}

/// Returns some sets of the `spare` faults, with each of which in the place of its `fault` a set fails as well. Most have
/// only one member.
pub(super) fn substitutes(
    set: &[usize],
    fault: usize,
    spare: &[usize],
    tries: u32,
    oracle: &mut dyn Oracle,
) -> Result<Vec<Vec<usize>>, Failure> {
    let with_rest = &mut WithFaults { faults: without(set, fault), oracle };
    let mut spare = spare.to_vec();
    let mut found = Vec::new();

    while found.len() < MAX_SUBSTITUTES && !spare.is_empty() && with_rest.fails(&spare, tries)? {
        let substitute = reduced(&reduced(&spare, 1, with_rest)?, tries, with_rest)?;

        // The rest has then failed by itself, although it had passed before.
        if substitute.is_empty() {
            break;
        }

        spare.retain(|other| !substitute.contains(other));
        found.push(substitute);
    }

    found.sort_unstable();
    Ok(found)
}

/// Runs each test with some further faults.
struct WithFaults<'o> {
    faults: Vec<usize>,
    oracle: &'o mut dyn Oracle,
}

impl Oracle for WithFaults<'_> {
    fn fails(&mut self, faults: &[usize], tries: u32) -> Result<bool, Failure> {
        let mut all = [&self.faults, faults].concat();
        all.sort_unstable();
        self.oracle.fails(&all, tries)
    }
}

/// Returns a set without one of its faults.
pub(super) fn without(faults: &[usize], fault: usize) -> Vec<usize> {
    faults.iter().copied().filter(|other| *other != fault).collect()
}

#[cfg(test)]
mod tests {
    use rand::seq::index::sample;
    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::*;

    /// A test that fails if it has all faults of one of its causes.
    struct Causes {
        causes: Vec<Vec<usize>>,
        questions: usize,
    }

    impl Causes {
        fn new(causes: &[&[usize]]) -> Causes {
            Causes { causes: causes.iter().map(|cause| cause.to_vec()).collect(), questions: 0 }
        }
    }

    impl Oracle for Causes {
        fn fails(&mut self, faults: &[usize], _: u32) -> Result<bool, Failure> {
            self.questions += 1;
            Ok(self.causes.iter().any(|cause| cause.iter().all(|fault| faults.contains(fault))))
        }
    }

    fn smallest_of(count: usize, test: &mut Causes) -> Vec<usize> {
        smallest(&Vec::from_iter(0..count), 4, test).expect("nothing is run")
    }

    #[test]
    fn of_two_faults_that_each_suffice_one_stays_and_the_other_can_take_its_place() {
        let test = &mut Causes::new(&[&[0], &[2]]);
        assert_eq!(smallest_of(3, test), [0]);
        assert_eq!(substitutes(&[0], 0, &[1, 2], 4, test).expect("nothing is run"), [[2]]);
    }

    #[test]
    fn a_substitute_is_found_among_many_faults_and_may_have_several() {
        let test = &mut Causes::new(&[&[0], &[30], &[5, 17]]);
        let found = substitutes(&[0], 0, &Vec::from_iter(1..=30), 4, test).expect("nothing is run");
        assert_eq!(found, [vec![5, 17], vec![30]]);
    }

    #[test]
    fn no_fault_stays_only_if_the_test_fails_without_any() {
        assert!(smallest_of(5, &mut Causes::new(&[&[]])).is_empty());
        assert_eq!(smallest_of(2, &mut Causes::new(&[&[0], &[1]])).len(), 1);
    }

    #[test]
    fn the_smaller_of_two_causes_is_found() {
        for seed in 0..grudge_testing::scaled(300, 10_000) {
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            let count = rng.random_range(4..20);
            let mut cause = || {
                let size = rng.random_range(1..=4);
                let mut faults = sample(&mut rng, count, size).into_vec();
                faults.sort_unstable();
                faults
            };

            let causes = vec![cause(), cause()];
            let found = smallest_of(count, &mut Causes { causes: causes.clone(), questions: 0 });
            assert!(causes.contains(&found), "seed {seed}: {found:?} of {causes:?}");
            assert!(causes.iter().all(|cause| cause.len() >= found.len()), "seed {seed}: {found:?} of {causes:?}");
        }
    }

    #[test]
    fn two_faults_of_a_thousand_are_found_in_few_runs() {
        let test = &mut Causes::new(&[&[123, 877]]);
        assert_eq!(smallest_of(1_000, test), [123, 877]);
        assert!(test.questions < 60, "{}", test.questions);
    }
}
