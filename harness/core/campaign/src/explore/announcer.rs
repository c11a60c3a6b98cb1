//! Tells the user of each finding and each warning of a search once, as soon as a run has shown it.

use std::collections::BTreeSet;

use grudge_run::runner::caveats::{NO_FAILOVER, Warning};
use grudge_testbed::spec::TestSpec;

use super::Progress;
use crate::symptom::Symptom;

/// What a search has said so far.
pub(super) struct Announcer {
    symptoms: Vec<Symptom>,
    topics: BTreeSet<String>,
}

impl Announcer {
    pub(super) fn new() -> Announcer {
        // Many faults of a search are shorter than an election on purpose, so only its long outages warn of a failover.
        Announcer { symptoms: Vec::new(), topics: BTreeSet::from([NO_FAILOVER.to_owned()]) }
    }

    /// Announces what is new in a run.
    pub(super) fn announce(
        &mut self,
        symptoms: &[Symptom],
        warnings: &[Warning],
        spec: &TestSpec,
        on_progress: &dyn Fn(Progress<'_>),
    ) {
        let new: Vec<Symptom> = symptoms.iter().filter(|symptom| !symptom.is_among(&self.symptoms)).cloned().collect();
        if let Some(symptom) = new.first() {
            on_progress(Progress::Found { symptom, workload: &spec.workload });
        }
        self.symptoms.extend(new);

        for Warning { topic, sentence, .. } in warnings {
            if self.topics.insert(topic.clone()) {
                tracing::warn!("{topic}: in a run of {}, {sentence}", spec.workload);
            }
        }
    }
}
