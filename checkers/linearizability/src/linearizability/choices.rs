//! Enumerates the combinations of open choices. Options that contradict each other are remembered, and no combination
//! that contains them is tried again.

use super::budget::{Budget, BudgetExhausted};

/// The current combination of options, and the partial combinations that are ruled out.
pub(super) struct Choices {
    /// Number of options of each choice.
    counts: Vec<usize>,
    /// The current option of each choice.
    pub(super) chosen: Vec<usize>,
    /// Sets of options that contradict each other, each sorted by place.
    refused: Vec<Vec<Chosen>>,
}

/// An option of the choice at one place.
struct Chosen {
    place: usize,
    option: usize,
}

impl Choices {
    /// Starts with the first option of each choice; every choice has one.
    pub(super) fn new(counts: Vec<usize>) -> Choices {
        let chosen = vec![0; counts.len()];
        Choices { counts, chosen, refused: Vec::new() }
    }

    /// Records that the current options at these places contradict each other, and advances to the next combination in
    /// lexical order. Returns false if there is none.
    pub(super) fn refuse(&mut self, mut places: Vec<usize>, budget: &mut Budget<'_>) -> Result<bool, BudgetExhausted> {
        places.sort_unstable();
        places.dedup();
        let Some(&last) = places.last() else { return Ok(false) };
        let mut last = Some(last);
        self.refused.push(places.into_iter().map(|place| Chosen { place, option: self.chosen[place] }).collect());

        while let Some(place) = last {
            budget.count_steps(self.refused.len())?;
            // All combinations that differ only behind the last place contain the same contradiction.
            if !self.next_at(place) {
                return Ok(false);
            }

            // The new combination may contain an earlier contradiction, which is then skipped in the same way.
            let holds = |refused: &&Vec<Chosen>| refused.iter().all(|one| self.chosen[one.place] == one.option);
            last = self.refused.iter().find(holds).and_then(|refused| refused.last()).map(|one| one.place);
        }

        Ok(true)
    }

    /// Advances like an odometer whose lowest digit is at `last`. Returns false on overflow.
    fn next_at(&mut self, last: usize) -> bool {
        self.chosen[last + 1..].fill(0);
        for place in (0..=last).rev() {
            self.chosen[place] += 1;
            if self.chosen[place] < self.counts[place] {
                return true;
            }
            self.chosen[place] = 0;
        }

        false
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::super::budget::SharedBudget;
    use super::*;

    #[test]
    fn the_only_combination_that_fits_is_found() {
        let shared = SharedBudget::new(Instant::now() + Duration::from_secs(60), 0);
        let mut choices = Choices::new(vec![3; 12]);
        let wanted: Vec<usize> = (0..12).map(|place| place * 5 % 3).collect();
        let mut tries = 1;

        while let Some(wrong) = (0..12).find(|&place| choices.chosen[place] != wanted[place]) {
            tries += 1;
            assert!(choices.refuse(vec![wrong], &mut shared.budget()).unwrap());
        }
        assert!(tries < 40, "{tries} tries");
    }

    #[test]
    fn refuse_returns_false_when_no_combination_is_left() {
        let shared = SharedBudget::new(Instant::now() + Duration::from_secs(60), 0);
        let mut choices = Choices::new(vec![2, 3]);
        let more = [(); 3].map(|()| choices.refuse(vec![1], &mut shared.budget()));
        assert_eq!(more, [Ok(true), Ok(true), Ok(false)]);
    }
}
