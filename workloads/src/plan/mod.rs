//! Workloads that are put together from parts: generators that compose, and checks.

mod compose;
mod each_key;
mod generate;
mod last_phase;
mod model;
mod retry;
#[cfg(test)]
mod tests;

use std::sync::{Arc, Mutex};

use crate::check::Check;
use crate::generator::Build;
use crate::workload::{Behaviour, RETRY_PAUSE, Setup};
use each_key::NotingKeys;
use generate::Scope;
pub use generate::{Dice, Gen};
use last_phase::LastPhase;
pub(crate) use model::Searched;
pub use model::{Call, Model};
use retry::{Shared, UntilFirstOk};

/// The operations of a workload, and the checks of their history.
pub struct Plan {
    main: Gen,
    last: Option<Gen>,
    checks: Vec<Check>,
}

impl Plan {
    /// Creates a plan whose workers take their operations from `main` while faults come and go. The test's `--rate`
    /// limits their rate, and its `--time` ends them.
    #[must_use]
    pub fn new(main: Gen) -> Plan {
        Plan { main, last: None, checks: Vec::new() }
    }

    /// Sets what each worker does after the last fault has healed. It repeats each operation until that succeeds, and
    /// the system has recovered if all workers finish within `--recovery`.
    ///
    /// Without it, each worker goes on with the main operations until one has succeeded.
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

    /// Makes the generators of one run, whose choices follow from its seed.
    #[must_use]
    pub fn build(mut self, setup: &Setup<'_>) -> Behaviour {
        let mut scope = Scope::of_run(setup.options);
        let main = NotingKeys::new(self.main.start(&mut scope), &scope).boxed();
        let main = Shared(Arc::new(Mutex::new(main)));
        let liveness = match self.last {
            Some(last) => last.until_ok().each_worker().start(&mut scope),
            None => UntilFirstOk::new(main.clone()).patient(RETRY_PAUSE).boxed(),
        };

        if self.checks.is_empty() {
            self.checks.push(Check::missing());
        }

        let liveness = LastPhase::new(liveness, setup.options.recovery());
        self.checks.push(liveness.check());
        Behaviour { main: setup.options.timed(main.boxed()), liveness: liveness.boxed(), checks: self.checks }
    }
}
