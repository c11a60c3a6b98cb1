//! Models of sequential objects, by name.
//!
//! Each model is a file below `models/` and a line in the list here; a second, plain implementation in [`crate::verify`]
//! checks its results.

use grudge_checkers_core::judgement::{Checking, Judgement, judge_all};
use grudge_checkers_core::limits::Limits;
pub use grudge_checkers_core::parameters::Parameters;
use grudge_checkers_core::verdict::Verdict;
use grudge_checkers_history::{History, Tape};

use crate::graph::{HistoryGraph, Objects};
pub use crate::models::*;
use crate::models::{AnyContainer, AnyRegister, priority_queue, queue, stack};
use crate::{linearizability, verify};

/// Defines the list of models, and dispatches each call to the model of a name.
macro_rules! models {
    ($($(#[$doc:meta])* $Name:ident($parameters:pat) = $model:expr,)*) => {
        /// The models of this crate, by name.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Named {
            $($(#[$doc])* $Name,)*
        }

        impl Named {
            /// All models.
            pub const ALL: [Named; [$(stringify!($Name)),*].len()] = [$(Named::$Name),*];

            /// Its name on a command line.
            #[must_use]
            pub fn name(self) -> &'static str {
                match (self, &Parameters::default()) {
                    $((Named::$Name, $parameters) => $model.name(),)*
                }
            }

            /// Checks whether the history is linearizable by this model.
            #[must_use]
            pub fn check_with(self, parameters: &Parameters, history: &History, limits: &Limits) -> Verdict {
                match (self, parameters) {
                    $((Named::$Name, $parameters) => linearizability::check(history, &$model, limits),)*
                }
            }

            /// Begins a check that is fed event by event.
            #[must_use]
            pub fn begin_with(self, parameters: &Parameters, limits: &Limits) -> Box<dyn Checking> {
                match (self, parameters) {
                    $((Named::$Name, $parameters) => linearizability::begin($model, limits),)*
                }
            }

            /// Judges whether one legal order of all operations keeps the edges of a graph.
            #[must_use]
            pub fn judge_graph(self, parameters: &Parameters, graph: &HistoryGraph<'_>, limits: &Limits) -> Judgement {
                match (self, parameters) {
                    $((Named::$Name, $parameters) => graph.judge($model, limits),)*
                }
            }

            /// Returns its objects for a search on a graph, still without operations.
            #[doc(hidden)]
            pub fn objects(self, parameters: &Parameters, capacity: usize) -> Objects {
                match (self, parameters) {
                    $((Named::$Name, $parameters) => Objects::new($model, capacity),)*
                }
            }

            /// Verifies a judgement with an implementation that shares no code with this model.
            ///
            /// # Errors
            /// A sentence with the mistake in the proof.
            pub fn verify(
                self,
                parameters: &Parameters,
                tape: &dyn Tape,
                judgement: &Judgement,
            ) -> Result<verify::Proof, String> {
                match (self, parameters) {
                    $((Named::$Name, $parameters) => verify::verify(&$model, tape, judgement),)*
                }
            }
        }
    };
}

models! {
    /// [`Register`].
    Register(parameters) = AnyRegister::of(&parameters.registers, false),
    /// [`CasRegister`].
    CasRegister(parameters) = AnyRegister::of(&parameters.registers, true),
    /// [`Mutex`].
    Mutex(_) = Mutex,
    /// [`FencedMutex`].
    FencedMutex(_) = FencedMutex,
    /// [`Kv`].
    Kv(_) = Kv,
    /// [`Lock::Owned`].
    OwnedMutex(_) = Lock::Owned,
    /// [`Lock::Reentrant`].
    ReentrantMutex(_) = Lock::Reentrant,
    /// [`Lock::ReadWrite`].
    ReadWriteLock(_) = Lock::ReadWrite,
    /// [`Lock::Semaphore`].
    Semaphore(parameters) = Lock::Semaphore { permits: parameters.permits },
    /// [`Queue`].
    Queue(_) = AnyContainer(&queue::SPEC),
    /// [`Stack`].
    Stack(_) = AnyContainer(&stack::SPEC),
    /// [`PriorityQueue`].
    PriorityQueue(_) = AnyContainer(&priority_queue::SPEC),
    /// [`Set`].
    Set(_) = Set,
}

impl Named {
    /// Checks whether the history is linearizable by this model with default parameters.
    #[must_use]
    pub fn check(self, history: &History, limits: &Limits) -> Verdict {
        self.check_with(&Parameters::default(), history, limits)
    }

    /// Begins a check that is fed event by event, with default parameters.
    #[must_use]
    pub fn begin(self, limits: &Limits) -> Box<dyn Checking> {
        self.begin_with(&Parameters::default(), limits)
    }
}

impl Retold<CasRegister> {
    /// Begins a check that is fed event by event, like [`linearizability::begin`], but with a search that this crate
    /// has compiled already.
    #[must_use]
    #[inline(never)]
    pub fn begin(self, limits: &Limits) -> Box<dyn Checking> {
        let object = AnyRegister::of(&self.model.rules, true);
        linearizability::begin_retold(self, object, limits)
    }
}

impl Retold<Mutex> {
    /// Does the same for a mutex.
    #[must_use]
    #[inline(never)]
    pub fn begin_mutex(self, limits: &Limits) -> Box<dyn Checking> {
        linearizability::begin_retold(self, Mutex, limits)
    }
}

impl Told {
    /// Checks whether the history is linearizable by this model; `unknown` if a step could not be computed.
    #[must_use]
    pub fn judge(&self, tape: &dyn Tape, limits: &Limits) -> Judgement {
        self.checking(|| self.confirm(judge_all(self.begin(limits), tape)))
    }

    /// Begins a check with the search that this crate has compiled already. Its judgement has to be confirmed.
    #[doc(hidden)]
    #[inline(never)]
    pub fn begin(&self, limits: &Limits) -> Box<dyn Checking> {
        linearizability::begin(self.clone(), limits)
    }

    /// Withdraws a judgement if a step could not be computed.
    #[doc(hidden)]
    pub fn confirm(&self, judgement: Judgement) -> Judgement {
        match self.take_error() {
            Some(reason) => Judgement::bare(Verdict::Unknown { reason }, judgement.operations),
            None => judgement,
        }
    }
}
