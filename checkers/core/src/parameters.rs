//! The parameters of the models of sequential objects.

use serde_json::Value;

/// Parameters of models that are not in the history.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Parameters {
    /// The rules of registers.
    pub registers: RegisterRules,
    /// Number of permits of a semaphore.
    pub permits: u32,
}

impl Default for Parameters {
    fn default() -> Self {
        Parameters { registers: RegisterRules::usual(), permits: 1 }
    }
}

/// Properties of registers that are not in the operations.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct RegisterRules {
    /// The value before the first write.
    pub initial: Value,
    /// The meaning of a read that returned `null`.
    pub null_reads: NullReads,
    /// The meaning of a compare-and-set that failed.
    pub failed_cas: FailedCas,
}

/// The meaning of a read that returned `null`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum NullReads {
    /// The register was empty.
    #[default]
    FoundNothing,
    /// Nothing: the result was not recorded. Knossos reads them so.
    TellNothing,
}

/// The meaning of a compare-and-set that failed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FailedCas {
    /// Nothing: many systems also refuse for other reasons.
    #[default]
    TellsNothing,
    /// The register had another value at some moment between the call and the return.
    FoundAnother,
}

impl RegisterRules {
    /// Returns the default rules.
    #[must_use]
    pub const fn usual() -> Self {
        RegisterRules { initial: Value::Null, null_reads: NullReads::FoundNothing, failed_cas: FailedCas::TellsNothing }
    }
}
