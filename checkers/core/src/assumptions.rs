//! What a user knows about a system, and its history does not say.

use std::time::Duration;

use grudge_checkers_history::assumed::FalseAnswers;
use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::parameters::{FailedCas, NullReads, Parameters, RegisterRules};

/// Facts beside a history. Each is absent unless the user has stated it, so that one without an effect can be named.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Assumptions {
    /// The state of each object before the first operation.
    pub initial: Option<Value>,
    /// True if the history begins after the objects were first written.
    pub has_unknown_initial: bool,
    /// The meaning of a read that returned `null`.
    pub null_reads: Option<NullReads>,
    /// The meaning of a compare-and-set that failed.
    pub failed_cas: FailedCas,
    /// The meaning of `false` as the answer to an update; by default that is a refusal.
    pub false_answers: Option<FalseAnswers>,
    /// The number of permits of a semaphore.
    pub permits: Option<u32>,
    /// The sum of all balances of a bank.
    pub total: Option<i64>,
    /// True if the versions of all keys come from one counter, as zxids and revisions do.
    pub has_one_version_counter: bool,
    /// True if Jepsen wrote the history. Its registers then hold 0 at first, and a read of `nil` has no result.
    pub is_jepsen: bool,
    /// The time for which polls must bring nothing new before a log has ended; none for that of the checker `kafka`.
    pub quiet_time: Option<Duration>,
    /// True if a consumer polls a newly assigned log from its beginning, and not from a committed offset.
    pub polls_from_beginning: bool,
    /// The first value of each key, where it is known. [`Assumptions::initial`] stands for it in all operations.
    #[doc(hidden)]
    pub first_values: FxHashMap<String, Value>,
    /// True if the rules came as [`Parameters`]. Those define the model, so a read that they allow counts as checked.
    #[doc(hidden)]
    pub are_parameters: bool,
}

/// An assumption that only some checkers use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Assumption {
    /// [`Assumptions::initial`].
    Initial,
    /// [`Assumptions::has_unknown_initial`].
    UnknownInitial,
    /// [`Assumptions::null_reads`].
    NullReads,
    /// [`Assumptions::failed_cas`].
    FailedCas,
    /// [`Assumptions::permits`].
    Permits,
    /// [`Assumptions::total`].
    Total,
    /// [`Assumptions::has_one_version_counter`].
    OneVersionCounter,
}

impl Assumption {
    /// Returns the option of `grudge check` that states it.
    #[must_use]
    pub fn option(self) -> &'static str {
        match self {
            Assumption::Initial => "--initial",
            Assumption::UnknownInitial => "--unknown-initial",
            Assumption::NullReads => "--null-reads",
            Assumption::FailedCas => "--failed-cas",
            Assumption::Permits => "--permits",
            Assumption::Total => "--total",
            Assumption::OneVersionCounter => "--one-version-counter",
        }
    }
}

impl Assumptions {
    /// Returns the parameters of the models of linearizability.
    #[must_use]
    pub fn parameters(&self) -> Parameters {
        let (initial, null_reads) = match self.is_jepsen {
            true => (Value::from(0), NullReads::TellNothing),
            false => (Value::Null, NullReads::FoundNothing),
        };

        let registers = RegisterRules {
            initial: self.initial.clone().unwrap_or(initial),
            null_reads: self.null_reads.unwrap_or(null_reads),
            failed_cas: self.failed_cas,
        };
        Parameters { registers, permits: self.permits.unwrap_or(1) }
    }

    /// Returns those that were stated. One that only repeats what every checker assumes is not among them.
    pub fn stated(&self) -> impl Iterator<Item = Assumption> {
        [
            (Assumption::Initial, self.initial.as_ref().is_some_and(|initial| !initial.is_null())),
            (Assumption::UnknownInitial, self.has_unknown_initial),
            (Assumption::NullReads, self.null_reads == Some(NullReads::TellNothing)),
            (Assumption::FailedCas, self.failed_cas == FailedCas::FoundAnother),
            (Assumption::Permits, self.permits.is_some_and(|permits| permits != 1)),
            (Assumption::Total, self.total.is_some()),
            (Assumption::OneVersionCounter, self.has_one_version_counter),
        ]
        .into_iter()
        .filter_map(|(assumption, is_stated)| is_stated.then_some(assumption))
    }

    /// Withdraws an assumption.
    #[doc(hidden)]
    pub fn forget(&mut self, assumption: Assumption) {
        match assumption {
            Assumption::Initial => self.initial = None,
            Assumption::UnknownInitial => self.has_unknown_initial = false,
            Assumption::NullReads => self.null_reads = None,
            Assumption::FailedCas => self.failed_cas = FailedCas::TellsNothing,
            Assumption::Permits => self.permits = None,
            Assumption::Total => self.total = None,
            Assumption::OneVersionCounter => self.has_one_version_counter = false,
        }
    }

    /// Returns the initial value of a counter.
    #[doc(hidden)]
    pub fn initial_count(&self) -> Result<i128, String> {
        match &self.initial {
            None | Some(Value::Null) => Ok(0),
            Some(initial) => {
                let count = initial.as_i64().map(i128::from);
                count.ok_or_else(|| format!("the initial value of a counter has to be an integer, not `{initial}`"))
            }
        }
    }
}

impl From<&Parameters> for Assumptions {
    fn from(Parameters { registers, permits }: &Parameters) -> Assumptions {
        Assumptions {
            initial: Some(registers.initial.clone()).filter(|initial| !initial.is_null()),
            null_reads: Some(registers.null_reads),
            failed_cas: registers.failed_cas,
            permits: Some(*permits),
            are_parameters: true,
            ..Assumptions::default()
        }
    }
}

/// The writes among which versions are unique and ordered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum VersionScope {
    /// All writes.
    Global,
    /// Those of one key.
    PerKey,
}
