//! The property that transactions are checked against, and its name on the command line.

use std::fmt;
use std::str::FromStr;
use std::sync::LazyLock;

use super::isolation::DataModel;
use super::{Inference, Isolation, Kind};

/// Suffix of names that assume timestamps in completions.
const TIMESTAMPS: &str = "+timestamps";

/// Property that transactions are checked against: kind of objects, isolation level and assumption about versions.
///
/// Its name is `list-append` or `rw-register`, followed by `:` and the level unless that is strict-serializable.
/// `+timestamps` may follow where timestamps decide the level; for registers also `+sequential-keys` or
/// `+linearizable-keys`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Promise {
    /// Kind of the objects.
    pub kind: Kind,
    /// Isolation level.
    pub level: Isolation,
    /// Assumption about the order of versions.
    pub inference: Inference,
}

/// Names of all properties.
static NAMES: LazyLock<Vec<(Promise, String)>> = LazyLock::new(|| {
    let name = |promise: Promise| {
        let kind = match promise.kind {
            Kind::ListAppend => "list-append",
            Kind::RwRegister => "rw-register",
        };

        let level = match promise.level {
            Isolation::StrictSerializable => String::new(),
            level => format!(":{level}"),
        };

        let assumed = match promise.inference {
            Inference::Certain => "",
            Inference::Sequential => "+sequential-keys",
            Inference::Linearizable => "+linearizable-keys",
            Inference::Timestamps => TIMESTAMPS,
        };

        (promise, format!("{kind}{level}{assumed}"))
    };
    Promise::all().map(name).collect()
});

impl Promise {
    /// Strict serializability of lists.
    pub const LIST_APPEND: Promise = Promise::of(Kind::ListAppend, Isolation::StrictSerializable);
    /// Strict serializability of registers.
    pub const RW_REGISTER: Promise = Promise::of(Kind::RwRegister, Isolation::StrictSerializable);

    /// Returns a level without an assumption about versions.
    #[must_use]
    pub const fn of(kind: Kind, level: Isolation) -> Promise {
        Promise { kind, level, inference: Inference::Certain }
    }

    /// Returns the strongest implied property that can be checked if a history shows the order of each process but no
    /// real time.
    #[must_use]
    #[doc(hidden)]
    pub fn without_times(self) -> Promise {
        let inference = match self.inference {
            Inference::Linearizable => Inference::Sequential,
            other => other,
        };
        Promise { level: self.level.without_times(), inference, ..self }
    }

    /// Tells whether it assumes timestamps that decide its level.
    pub(super) fn is_decided_by_timestamps(self) -> bool {
        self.inference == Inference::Timestamps
            && matches!(self.level.model(), DataModel::Snapshot | DataModel::Serializable)
    }

    /// Returns all properties.
    pub fn all() -> impl Iterator<Item = Promise> {
        [
            (Kind::ListAppend, Inference::Certain),
            (Kind::RwRegister, Inference::Certain),
            (Kind::RwRegister, Inference::Sequential),
            (Kind::RwRegister, Inference::Linearizable),
            (Kind::ListAppend, Inference::Timestamps),
            (Kind::RwRegister, Inference::Timestamps),
        ]
        .into_iter()
        .flat_map(|(kind, inference)| Isolation::every().map(move |level| Promise { kind, level, inference }))
        .filter(|promise| promise.inference != Inference::Timestamps || promise.is_decided_by_timestamps())
    }

    /// Returns the name on the command line.
    #[must_use]
    pub fn name(self) -> &'static str {
        // Assumptions about single keys have no effect on lists, nor have timestamps on levels that they do not decide.
        let has_effect = match self.inference {
            Inference::Timestamps => self.is_decided_by_timestamps(),
            _ => self.kind == Kind::RwRegister,
        };

        let known = Promise { inference: if has_effect { self.inference } else { Inference::Certain }, ..self };
        let named = NAMES.iter().find(|(promise, _)| *promise == known);
        named.map_or("", |(_, name)| name)
    }
}

impl fmt::Display for Promise {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

impl FromStr for Promise {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (rest, inference) = match text.split_once('+') {
            None => (text, Inference::Certain),
            Some((rest, "sequential-keys")) => (rest, Inference::Sequential),
            Some((rest, "linearizable-keys")) => (rest, Inference::Linearizable),
            Some((rest, "timestamps")) => (rest, Inference::Timestamps),
            Some((_, other)) => {
                return Err(format!("expected timestamps, sequential-keys or linearizable-keys, found `{other}`"));
            }
        };

        let (kind, level) = rest.split_once(':').map_or((rest, None), |(kind, level)| (kind, Some(level)));
        let kind = match kind {
            // Lists show the order of their versions, so an assumption about single keys would add nothing.
            "list-append" if !matches!(inference, Inference::Certain | Inference::Timestamps) => {
                return Err(format!("`{text}`: list-append takes no assumption but `{TIMESTAMPS}`"));
            }
            "list-append" => Kind::ListAppend,
            "rw-register" => Kind::RwRegister,
            other => return Err(format!("expected list-append or rw-register, found `{other}`")),
        };

        let level = level.map_or(Ok(Isolation::default()), str::parse)?;
        let promise = Promise { kind, level, inference };

        if inference == Inference::Timestamps && !promise.is_decided_by_timestamps() {
            let decided = Promise::all().filter(|promise| promise.inference == inference && promise.kind == kind);
            let names = decided.map(|promise| promise.level.name()).collect::<Vec<_>>().join(", ");
            return Err(format!("timestamps do not decide `{level}`; they decide {names}"));
        }

        Ok(promise)
    }
}
