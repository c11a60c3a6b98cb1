//! Runs that can be repeated up to a moment and continued otherwise.

use grudge_testbed::console::exit::Failure;
use grudge_testbed::spec::TestSpec;

use super::{Branch, Budget, Job, Lab, Snapshots, Study, Trial, World};

/// The access to such runs, which only [some labs](Lab::branching) give.
pub struct Branching(pub(super) Lab);

impl Branching {
    pub fn world(&self) -> World {
        self.0.world()
    }

    /// Runs a test, and keeps all that can be seen of its nodes.
    pub fn watch(&mut self, spec: &TestSpec) -> Result<Trial, Failure> {
        self.0.run_one(job(spec, Study { keeps_activity: true, ..Study::default() }))
    }

    /// Does the same, and checks all invariants after each step, if its world [has any](World::checks_replicas).
    pub fn audit(&mut self, spec: &TestSpec) -> Result<Trial, Failure> {
        self.0.run_one(job(spec, Study { audits_each_step: true, ..Study::default() }))
    }

    /// Runs a test once with each branch, and returns the essence of each run that has ended in time.
    pub fn collect<T: Send>(
        &mut self,
        spec: &TestSpec,
        branches: impl Iterator<Item = Branch>,
        budget: Budget,
        examine: impl Fn(Trial) -> Result<T, Failure> + Sync,
    ) -> Result<Vec<T>, Failure> {
        let jobs = branches.map(|branch| job(spec, Study { branch: Some(branch), ..Study::default() }));
        self.0.collect(jobs, budget, examine)
    }
}

/// No finding comes of these runs, so none that fails is made again without snapshots.
fn job(spec: &TestSpec, study: Study) -> Job {
    let study = Study { snapshots: Snapshots::AtStart, trusts_branch: true, ..study };
    Job { study, ..Job::from(spec.clone()) }
}
