//! A history without the operations that a check passes over.

use grudge_checkers::history::{Event, History, ReadError, Tape};

/// The events that a check gets. Their positions count only these, while each keeps its index.
pub(super) struct RemainingEvents<'h> {
    pub(super) history: &'h History,
    /// The names of the operations that are left out.
    pub(super) passed_over: &'h [&'static str],
}

impl RemainingEvents<'_> {
    pub(super) fn iter(&self) -> impl Iterator<Item = &Event> {
        self.history.events.iter().filter(|event| !self.passed_over.contains(&event.f.as_str()))
    }
}

impl Tape for RemainingEvents<'_> {
    fn play(&self, each: &mut dyn FnMut(&Event)) -> Result<(), ReadError> {
        self.iter().for_each(each);
        Ok(())
    }

    fn pick(&self, positions: &[usize]) -> Result<Vec<Event>, ReadError> {
        let events: Vec<&Event> = self.iter().collect();
        Ok(positions.iter().filter_map(|&position| events.get(position).copied()).cloned().collect())
    }
}

#[cfg(test)]
mod tests {
    use grudge_checkers::history::csv;
    use grudge_checkers::linearizability::Limits;
    use grudge_checkers::model::Named;
    use grudge_checkers::verdict::Verdict;

    use crate::check::{Check, check_all};

    #[test]
    fn a_counterexample_has_the_right_events_after_operations_that_were_passed_over() {
        let file = "process,type,f,value\n1,invoke,reconfig,\n1,ok,reconfig,\n\
                    0,invoke,write,1\n0,ok,write,1\n0,invoke,read,\n0,ok,read,\n";
        let check = Check::linearizable_as(Named::CasRegister, Limits::default()).passing_over("reconfig");
        let record = check_all(vec![check], &csv::read(file.as_bytes()).0).remove(0);

        let Verdict::Invalid { witness } = &record.verdict else { panic!("{record:?}") };
        assert_eq!(Vec::from_iter(witness.events.iter().map(|event| event.index)), [2, 3, 4, 5]);
        assert_eq!(record.detail.as_deref(), Some("lost write"));
    }
}
