//! Chooses the algorithms that decide each level.

use std::cell::OnceCell;
use std::time::Instant;

use grudge_checkers_core::limits::Limits;
use grudge_checkers_core::verdict::Verdict;
use grudge_checkers_history::{Event, History, Operation};
use grudge_checkers_linearizability::model::{CasRegister, Meaning, Model, RegisterRules, Retold};

use super::guarantees::GuaranteeVerdicts;
use super::record::{RegisterRecord, left_by_deletion};
use super::version_order::{self, OrderMode, VersionResult};
use super::versions::Versions;
use super::{Ladder, Level, Rung, as_transactions, convergence, sequential};

/// A history whose levels are checked.
pub(super) struct LevelCheck<'r, 'h> {
    rules: RegisterRules,
    history: &'h History,
    record: &'r RegisterRecord<'h>,
    /// Several levels may need these, and a history without versions needs none.
    versions: OnceCell<Versions<'r, 'h>>,
    /// Several levels may need these, and a linearizable history needs none.
    guarantees: OnceCell<GuaranteeVerdicts>,
}

impl<'r, 'h> LevelCheck<'r, 'h> {
    pub(super) fn new(rules: &RegisterRules, history: &'h History, record: &'r RegisterRecord<'h>) -> Self {
        LevelCheck { rules: rules.clone(), history, record, versions: OnceCell::new(), guarantees: OnceCell::new() }
    }

    /// Checks all levels.
    pub(super) fn ladder(&self, limits: &Limits) -> Ladder {
        let since = Instant::now();
        let linearizable = self.linearizable(limits);
        if linearizable == Verdict::Valid {
            // Every level below follows.
            return Ladder::uniform(&Verdict::Valid);
        }

        let sequential = self.sequential(&limits.remaining(since));
        let follows = sequential == Verdict::Valid;
        let mut rungs = vec![(Level::Linearizable, linearizable), (Level::Sequential, sequential)];

        for (level, verdict) in &self.guarantees().verdicts {
            // A sequential order keeps the order of each client, not that among several of a user.
            let implied = follows && (*level != Level::MonotonicPerUser || !self.record.has_users);
            rungs.push((*level, if implied { Verdict::Valid } else { verdict.clone() }));
        }

        rungs.push((Level::Convergent, self.convergent()));
        Ladder { rungs: rungs.into_iter().map(|(level, verdict)| Rung { level, verdict }).collect() }
    }

    /// Checks one level by its own rule, and the stronger ones if that leaves it undecided.
    pub(super) fn level(&self, level: Level, limits: &Limits) -> Verdict {
        let since = Instant::now();
        let verdict = match level {
            Level::Linearizable => return self.linearizable(limits),

            // A linearization may be found faster.
            Level::Sequential => self.sequential(&Limits { time: limits.time / 2, ..*limits }),
            Level::Convergent => self.convergent(),
            guarantee => self.guarantees().verdict(guarantee),
        };

        match verdict {
            Verdict::Unknown { .. } => self.ladder(&limits.remaining(since)).verdict(level).clone(),
            decided => decided,
        }
    }

    fn versions(&self) -> &Versions<'r, 'h> {
        self.versions.get_or_init(|| Versions::new(self.record))
    }

    fn guarantees(&self) -> &GuaranteeVerdicts {
        self.guarantees.get_or_init(|| match self.record.versioned {
            true => GuaranteeVerdicts::by_versions(self.record, self.versions()),
            false => GuaranteeVerdicts::by_values(self.record),
        })
    }

    fn convergent(&self) -> Verdict {
        match convergence::judge(self.record) {
            // Without values, two nodes with one version may hold different writes.
            Verdict::Valid if self.record.lacks_values => {
                version_order::distrust(self.record, self.versions()).unwrap_or(Verdict::Valid)
            }
            verdict => verdict,
        }
    }

    /// With versions, a linearization has to keep their order, too. If all operations have a place in it, that decides
    /// it; otherwise a search by values can only show that there is no linearization.
    fn linearizable(&self, limits: &Limits) -> Verdict {
        let by_values = || {
            let mut checking = registers(&self.rules).begin(limits);
            for event in &self.history.events {
                checking.push(event);
            }
            checking.finish(self.history).verdict
        };

        if self.record.versioned {
            return self.by_versions(OrderMode::RealTime, by_values);
        }

        if self.record.lacks_values && self.record.has_failed_cas {
            let reason = "no operation has a value, so it is not known what a failed compare-and-set has expected";
            return Verdict::Unknown { reason: reason.to_owned() };
        }
        by_values()
    }

    fn sequential(&self, limits: &Limits) -> Verdict {
        match self.sequential_without_failed(limits) {
            Verdict::Valid if self.record.has_failed_cas => Verdict::Unknown {
                reason: "no contradiction found, but what failed compare-and-sets found was not considered".to_owned(),
            },
            verdict => verdict,
        }
    }

    fn sequential_without_failed(&self, limits: &Limits) -> Verdict {
        let record = self.record;
        if record.versioned {
            return self.by_versions(OrderMode::Session, || sequential::search(record, limits));
        }

        // The guarantees are cheap, and a broken one spares the search.
        let since = Instant::now();
        self.guarantees().refutation().unwrap_or_else(|| match sequential::search(record, &limits.remaining(since)) {
            open @ Verdict::Unknown { .. } if since.elapsed() < limits.time => {
                as_transactions::sequential(record, &limits.remaining(since)).unwrap_or(open)
            }
            verdict => verdict,
        })
    }

    /// Decides a level by the versions. If they leave a gap, the values or a session guarantee may still refute it.
    fn by_versions(&self, mode: OrderMode, search: impl FnOnce() -> Verdict) -> Verdict {
        // Values that were not recorded contradict nothing.
        let by_values = || if self.record.lacks_values { Verdict::Valid } else { search() };

        match version_order::check_versions(self.record, self.versions(), mode) {
            // A failed compare-and-set has no version, so only the values can show what it has found.
            VersionResult::Order if self.record.has_failed_cas && mode == OrderMode::RealTime => by_values(),
            VersionResult::Order => Verdict::Valid,
            VersionResult::Violation(witness) => Verdict::Invalid { witness },

            // A search by values ignores the versions, so it can refute the level but not prove it.
            VersionResult::Gap(at) => match by_values() {
                broken @ Verdict::Invalid { .. } => broken,
                Verdict::Valid | Verdict::Unknown { .. } => {
                    let unknown = || Verdict::Unknown { reason: self.record.lack_of_version(at) };
                    self.guarantees().refutation().unwrap_or_else(unknown)
                }
            },
        }
    }
}

/// Returns a model of compare-and-set registers that ignores other operations.
fn registers(rules: &RegisterRules) -> Retold<CasRegister> {
    Retold {
        name: "cas-register",
        model: CasRegister { rules: rules.clone() },
        read: |model, operation, data| match operation.f() {
            "read" | "write" | "cas" => model.read(operation, data),
            "delete" => {
                let value = left_by_deletion(operation, &model.rules).clone();
                let invoke = Event { f: "write".to_owned(), value, ..operation.invoke.clone() };
                model.read(&Operation { invoke: &invoke, ..*operation }, data)
            }
            _ => Ok(Meaning::Never),
        },
    }
}
