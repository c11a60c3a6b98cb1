//! Client code that a workload brings itself, and its execution on a coordinator.

use async_trait::async_trait;

use super::coordinator::{Coordinator, Recipe};
use super::operations::{ClientSession, Operations};
use super::optimistic;
use super::options::{ClientOption, ClientOptions};
use super::own_writes::{Audited, OwnWrites};
use super::transaction::Procedure;
use crate::operation::{Invocation, Outcome};

/// The client code of a workload, for protocols that have no operations of their own for it.
#[derive(Clone, Copy)]
pub enum Program {
    /// There is none: each protocol has its own.
    PerProtocol,
    /// One transaction for each operation.
    Transactions(&'static dyn Procedure),
    /// A recipe.
    Recipe {
        /// Makes the state of one client.
        client: fn() -> Box<dyn Recipe>,
        /// The planted mistake, in words.
        misuse: &'static str,
    },
}

/// The state with which the sessions of a protocol act as a [`Coordinator`].
pub(super) trait Coordination<S>: Default + Send + Sync + 'static {
    /// True if it can take its session to another connection.
    const RESUMES: bool;

    /// Combines the state with a session, for the time of one operation.
    fn over<'a>(&'a mut self, session: &'a mut S, options: ClientOptions) -> impl Coordinator;
}

impl Program {
    /// Returns the operations that run this program on a coordinator, or none if each protocol has its own.
    pub(super) fn operations<S: ClientSession, C: Coordination<S>>(self) -> Option<Box<dyn Operations<S>>> {
        let code = match self {
            Program::PerProtocol => return None,
            Program::Transactions(procedure) => ClientCode::Transactions(procedure),
            Program::Recipe { client, .. } => ClientCode::Recipe(client(), OwnWrites::default()),
        };
        Some(Box::new(Coordinated { code, state: C::default(), options: ClientOptions::default() }))
    }
}

enum ClientCode {
    Transactions(&'static dyn Procedure),
    Recipe(Box<dyn Recipe>, OwnWrites),
}

struct Coordinated<C> {
    code: ClientCode,
    state: C,
    options: ClientOptions,
}

#[async_trait]
impl<S: ClientSession, C: Coordination<S>> Operations<S> for Coordinated<C> {
    fn configure(&mut self, options: ClientOptions) {
        self.options = options;
    }

    fn honours(&self, option: ClientOption) -> bool {
        match option {
            ClientOption::Isolation => matches!(self.code, ClientCode::Transactions(_)),
            ClientOption::ValueSize => true,
            ClientOption::LocalReads => false,
            ClientOption::Resume => C::RESUMES,
        }
    }

    async fn perform(&mut self, session: &mut S, invocation: &Invocation) -> Result<Outcome, S::Error> {
        let store = &mut self.state.over(session, self.options);
        let value = match &mut self.code {
            ClientCode::Transactions(procedure) => {
                let isolation = self.options.isolation.unwrap_or_default();
                optimistic::run(store, isolation, *procedure, invocation).await
            }

            ClientCode::Recipe(recipe, own) => {
                let result = recipe.perform(&mut Audited { store, own }, invocation, self.options.misuse).await;

                // After an error the client may own nodes that it does not know of. They go when its session expires.
                if result.is_err() {
                    store.abandon();
                }

                result.and_then(|value| value.ok_or_else(|| Outcome::fail("gave-up")))
            }
        };
        Ok(Outcome::from(value))
    }
}
