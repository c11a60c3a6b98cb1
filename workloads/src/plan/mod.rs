//! Workloads that are put together from parts: generators that compose, and checks.

mod compose;
mod each_key;
mod generate;
#[cfg(test)]
mod integrity_tests;
mod last_phase;
mod last_reads;
mod model;
mod retry;
#[cfg(test)]
mod tests;
mod without_last;

use each_key::NotingKeys;
use generate::Scope;
pub use generate::{Dice, Gen};
use grudge_clients::planner::Refusals;
use last_phase::LastPhase;
pub use last_reads::Objects;
use last_reads::WithLastReads;
pub(crate) use model::Searched;
pub use model::{Call, Model};
use without_last::{Patience, Shared, UntilRefused, UntilServed};

use crate::check::Check;
use crate::generator::Build;
use crate::integrity::Freshness;
use crate::workload::{Behaviour, RETRY_PAUSE, Setup};

/// The operations of a workload, and the checks of their history.
pub struct Plan {
    main: Gen,
    last: Option<Gen>,
    checks: Vec<Check>,
    /// The objects whose integrity is checked.
    objects: Option<Objects>,
    passed_over: Vec<&'static str>,
}

impl Plan {
    /// Creates a plan whose workers take their operations from `main` while faults come and go. The test's `--rate`
    /// limits their rate, and its `--time` ends them.
    #[must_use]
    pub fn new(main: Gen) -> Plan {
        Plan { main, last: None, checks: Vec::new(), objects: None, passed_over: Vec::new() }
    }

    /// Sets what each worker does after the last fault has healed. It repeats each operation until that succeeds, and
    /// the system has recovered if all workers finish within `--recovery`.
    ///
    /// Without it, each worker goes on with the main operations until each that has ever succeeded is answered again. After
    /// 100 successes, it no longer waits for one that it has not drawn.
    #[must_use]
    pub fn finally(self, last: Gen) -> Plan {
        Plan { last: Some(last), ..self }
    }

    /// Adds a check of the history.
    #[must_use]
    pub fn check(mut self, check: Check) -> Plan {
        self.checks.push(check);
        self
    }

    /// Adds the last reads and the checks that built-in workloads of data have.
    ///
    /// After the last phase, each key is read at each node, again if that misses a write and may yet catch up. The
    /// check `durability` then finds acknowledged writes that are lost, and `written values` those that nobody has made.
    /// Write each value once, as [`Dice::unique`] allows.
    #[must_use]
    pub fn with_integrity(self, objects: Objects) -> Plan {
        Plan { objects: Some(objects), ..self }
    }

    /// Declares that the operations of that name change nothing that any of its checks looks at. Without that, a check
    /// that does not know them is `unknown`.
    #[must_use]
    pub fn passing_over(mut self, name: &'static str) -> Plan {
        self.passed_over.push(name);
        self
    }

    /// Makes the generators of one run, whose choices follow from its seed.
    #[must_use]
    pub fn build(self, setup: &Setup<'_>) -> Behaviour {
        self.build_with(setup, None)
    }

    /// Does the same for clients that may keep a record of the calls that the application refuses.
    pub(crate) fn build_with(mut self, setup: &Setup<'_>, refusals: Option<Refusals>) -> Behaviour {
        let mut scope = Scope::of_run(setup.options);
        let main = NotingKeys::new(self.main.start(&mut scope), &scope).boxed();
        let main = Shared::new(main, refusals.clone(), setup.declarations.clone());

        let has_last_phase = self.last.is_some();
        let patience = Patience::new(setup.options.recovery());
        let mut liveness = match self.last {
            Some(last) => last.until_ok().each_client().start(&mut scope),
            None => UntilServed::new(main.clone(), patience.clone()).patient(RETRY_PAUSE).boxed(),
        };

        if self.objects.is_some() {
            let reads = setup.options.shared_reads();
            liveness = WithLastReads::new(liveness, scope.run, reads).patient(RETRY_PAUSE).boxed();
        } else if self.checks.is_empty() {
            self.checks.push(Check::missing());
        }

        let liveness = LastPhase::new(liveness, setup.options.recovery());
        let of_last_phase = [patience.check(), liveness.check()];
        let liveness = match refusals {
            Some(refusals) if !has_last_phase => UntilRefused::new(liveness.boxed(), patience, refusals).boxed(),
            _ => liveness.boxed(),
        };

        let main = setup.options.timed(main.boxed());
        let mut behaviour = Behaviour { main, liveness, checks: self.checks };

        // Nothing says that the reads of a user's system are recent.
        if let Some(objects) = self.objects {
            behaviour = behaviour.with_integrity(setup, objects.shape(), Freshness::MayBeStale);
        }

        for name in self.passed_over {
            behaviour = behaviour.passing_over(name);
        }

        // These checks come last, so that no allowed loss of writes excuses them.
        behaviour.checks.extend(of_last_phase);
        behaviour
    }
}
