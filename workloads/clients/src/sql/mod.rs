//! Transactions on SQL databases, in one table: `grudge (k bigint primary key, v text)`, with JSON in `v`.
//!
//! A client is one connection, which creates the table if it is missing. Every operation is one transaction of prepared
//! statements, and none is repeated. Only a `COMMIT` can have an unknown outcome: after an error before it, the client
//! rolls back or drops its connection.

pub(super) mod mysql;
mod outcome;
pub(super) mod postgres;
mod statement;

use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use outcome::SqlError;
use serde_json::Value;
use tokio::time::{Instant, sleep, timeout_at};

use super::operations::{Clients, Operations};
use super::session::{Connection, Session};
use super::transaction::{Procedure, Transaction};
use super::{ClientOption, ClientOptions, Connect, Effect, Program, RequestError, SqlIsolation, decode};
use crate::operation::{Attempt, Invocation, Outcome};
use crate::single_row::SingleRow;

/// Now and then a transaction pauses between a write and its next statement, as an application's does. Others then commit one after
/// the other while its snapshot is open, which otherwise happens only under full load.
const PAUSE: Duration = Duration::from_millis(15);
/// The least time between two such pauses of one client.
const PAUSE_INTERVAL: Duration = Duration::from_millis(45);

/// The answers in a transcript to a statement that returns no rows, and to one that has found none.
const DONE: &str = "OK";
const NO_ROWS: &str = "(0 rows)";

const CREATE_TABLE: &str = "CREATE TABLE IF NOT EXISTS grudge (k bigint PRIMARY KEY, v text NOT NULL)";

/// A statement with its parameters.
enum SqlRequest {
    /// `BEGIN`, `COMMIT` or `ROLLBACK`.
    Control(&'static str),
    Read(i64),
    Write(i64, String),
    /// Joins the stored list and this one.
    Append(i64, String),
    /// Inserts a row if there is none.
    Insert(i64, String),
    /// Replaces the first text by the second.
    Swap(i64, String, String),
    /// Finds a row with one of these keys.
    Any(RangeInclusive<i64>),
}

/// A connection in one dialect.
#[async_trait]
trait SqlConnection: Connection<Error = RequestError> {
    /// True if clients leave their own node for a primary.
    const HAS_STANDBYS: bool = false;

    /// Chooses the server of the next transaction, and returns it if it may be another than the client's own.
    async fn route(&mut self, _route: Route) -> Result<Option<SocketAddr>, SqlError> {
        Ok(None)
    }

    /// Executes a statement. Returns the text that a read has found, or any text if a conditional write took effect.
    async fn execute(&mut self, request: SqlRequest) -> Result<Option<String>, SqlError>;
}

/// The server that a transaction needs.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Route {
    /// One that accepts writes.
    Primary,
    /// The client's own node.
    Own,
}

fn clients<C: SqlConnection>(workload: &str, program: Program) -> Option<Arc<dyn Connect>> {
    let (procedure, reads_locally): (&dyn Procedure, bool) = match (workload, program) {
        ("register-local" | "register-unsynced" | "register-eventual", _) => (&SingleRow, true),
        (_, Program::Transactions(procedure)) => (procedure, false),
        _ => return None,
    };

    let operations = SqlOperations { paused: None, procedure, reads_locally, options: ClientOptions::default() };
    Some(Arc::new(Clients::<Session<C>>::new(move || Box::new(operations))))
}

#[derive(Clone, Copy)]
struct SqlOperations {
    procedure: &'static dyn Procedure,
    /// Set if transactions that only read stay at the client's own node.
    reads_locally: bool,
    options: ClientOptions,
    /// The time at which a transaction has last paused.
    paused: Option<Instant>,
}

#[async_trait]
impl<C: SqlConnection> Operations<Session<C>> for SqlOperations {
    fn configure(&mut self, options: ClientOptions) {
        self.reads_locally |= options.local_reads;
        self.options = options;
    }

    fn honours(&self, option: ClientOption) -> bool {
        match option {
            ClientOption::Isolation | ClientOption::ValueSize => true,
            ClientOption::LocalReads => C::HAS_STANDBYS,
            ClientOption::Resume => false,
        }
    }

    async fn perform(&mut self, session: &mut Session<C>, invocation: &Invocation) -> Result<Outcome, RequestError> {
        let stays = self.reads_locally && self.procedure.only_reads(invocation);
        let mut txn = SqlTransaction { session, effect: Effect::None, options: self.options, paused: &mut self.paused };
        txn.begin(if stays { Route::Own } else { Route::Primary }).await?;
        let result = self.procedure.run(&mut txn, invocation).await;

        // Only the commit carries the effect: until then, a lost connection rolls everything back.
        if result.is_ok() {
            txn.execute(txn.effect, SqlRequest::Control("COMMIT")).await?;
        } else if txn.execute(Effect::None, SqlRequest::Control("ROLLBACK")).await.is_err() {
            // In MySQL the next `BEGIN` would commit what is left.
            session.end();
        }

        Ok(result.into())
    }
}

struct SqlTransaction<'a, C> {
    session: &'a mut Session<C>,
    /// The effect of committing.
    effect: Effect,
    options: ClientOptions,
    /// The time at which one of its client has last paused.
    paused: &'a mut Option<Instant>,
}

impl<C: SqlConnection> SqlTransaction<'_, C> {
    /// Begins the transaction at a suitable server.
    async fn begin(&mut self, route: Route) -> Result<(), RequestError> {
        let deadline = self.session.deadline();
        let connection = self.session.connection().ok_or(RequestError::NotSent)?;

        let routed = timeout_at(deadline, connection.route(route)).await;
        match routed.unwrap_or_else(|_| Err(SqlError::Connection("connect timeout".to_owned()))) {
            Ok(server) => server.into_iter().for_each(|server| self.session.turn_to(server)),
            Err(error) => {
                self.session.end();
                return Err(RequestError::Rejected(error.token()));
            }
        }
        self.execute(Effect::None, SqlRequest::Control("BEGIN")).await.map(drop)
    }

    async fn pause_if_due(&mut self) {
        if self.effect == Effect::Write && self.paused.is_none_or(|last| last.elapsed() >= PAUSE_INTERVAL) {
            *self.paused = Some(Instant::now());
            sleep(PAUSE.min(self.session.target().timeout / 10)).await;
        }
    }

    /// Executes a statement within the operation's deadline.
    async fn execute(&mut self, effect: Effect, request: SqlRequest) -> Result<Option<String>, RequestError> {
        if !matches!(request, SqlRequest::Control(_)) {
            self.pause_if_due().await;
        }

        let deadline = self.session.deadline();
        let connection = self.session.connection().ok_or(RequestError::NotSent)?;
        let result = match timeout_at(deadline, connection.execute(request)).await {
            Ok(result) => result.map_err(|error| error.meaning(effect)),
            Err(_) => Err(RequestError::Timeout(effect)),
        };

        // After any other error than a conflict, a new connection finds out what the server has become.
        if result.as_ref().is_err_and(|error| !matches!(error, RequestError::Rejected(_))) {
            self.session.end();
        }
        result
    }

    /// Executes a statement that writes. Its own effect is none, since it counts only after the commit.
    async fn change(&mut self, request: SqlRequest) -> Attempt<Option<String>> {
        let result = self.execute(Effect::None, request).await?;
        self.effect = Effect::Write;
        Ok(result)
    }
}

#[async_trait]
impl<C: SqlConnection> Transaction for SqlTransaction<'_, C> {
    fn isolation(&self) -> SqlIsolation {
        self.options.isolation.unwrap_or_default()
    }

    async fn read(&mut self, key: i64) -> Attempt<Value> {
        let text = self.execute(Effect::None, SqlRequest::Read(key)).await?;
        Ok(decode(text.unwrap_or_default().as_bytes()))
    }

    async fn write(&mut self, key: i64, value: Value) -> Attempt<()> {
        self.change(SqlRequest::Write(key, self.options.encode(&value))).await.map(drop)
    }

    async fn append(&mut self, key: i64, element: Value) -> Attempt<()> {
        self.change(SqlRequest::Append(key, format!("[{}]", self.options.encode(&element)))).await.map(drop)
    }

    async fn compare_and_set(&mut self, key: i64, old: &Value, new: Value) -> Attempt<bool> {
        let new = self.options.encode(&new);
        let request = match old {
            Value::Null => SqlRequest::Insert(key, new),
            old => SqlRequest::Swap(key, self.options.encode(old), new),
        };
        Ok(self.change(request).await?.is_some())
    }

    async fn any_in(&mut self, keys: RangeInclusive<i64>) -> Attempt<bool> {
        Ok(self.execute(Effect::None, SqlRequest::Any(keys)).await?.is_some())
    }
}
