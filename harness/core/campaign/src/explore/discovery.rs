//! Discoveries: the first run with each symptom. Several of them may turn out to be one defect.

use std::time::Duration;

use grudge_run::FinishedRun;
use grudge_testbed::nemesis::Schedule;
use grudge_testbed::spec::TestSpec;
use grudge_testbed::store::RunFolder;

use super::circumstances::Circumstances;
use super::recording::Essence;
use super::sources::SourceName;
use crate::symptom::Symptom;

/// A run that has failed in a new way.
pub(super) struct Discovery {
    /// The symptoms that no run had before, the most telling first; at least one.
    pub(super) symptoms: Vec<Symptom>,
    /// All symptoms of the run.
    pub(super) all_symptoms: Vec<Symptom>,
    /// The same symptom without one of these is another discovery.
    pub(super) circumstances: Circumstances,
    pub(super) spec: TestSpec,
    pub(super) schedule: Schedule,
    pub(super) folder: RunFolder,
    /// The second of the run at which its violation showed.
    pub(super) moment: Option<f64>,
    /// The source of its test; none for the run without faults, and for a test that was repeated.
    pub(super) source: Option<SourceName>,
    /// The number of the run in its search, from 1.
    pub(super) number: u64,
    /// The time since the search began.
    pub(super) after: Duration,
    /// The number of runs that have failed alike.
    pub(super) runs: u64,
}

impl Discovery {
    pub(super) fn new(
        symptoms: Vec<Symptom>,
        essence: Essence,
        run: FinishedRun,
        number: u64,
        after: Duration,
    ) -> Discovery {
        assert!(!symptoms.is_empty(), "a discovery has something new");

        let Essence { spec, schedule, symptoms: all_symptoms, circumstances, .. } = essence;
        let moment = run.results.moment();
        Discovery {
            symptoms,
            all_symptoms,
            circumstances,
            spec,
            schedule,
            folder: run.folder,
            moment,
            source: None,
            number,
            after,
            runs: 1,
        }
    }

    pub(super) fn symptom(&self) -> &Symptom {
        &self.symptoms[0]
    }

    /// Returns true if its defect may be the cause of a symptom that has shown under these circumstances.
    pub(super) fn explains(&self, symptom: &Symptom, circumstances: &Circumstances) -> bool {
        symptom.is_among(&self.symptoms) && self.circumstances.may_explain(circumstances)
    }
}
