//! The operations of a history: the beginning of a connection, or requests on one.

use grudge_checkers_history::Operation;

use super::{Batch, Connect, Granted, OPERATIONS, Reply};
use crate::jepsen::unexpected;
use crate::recipes::outcome::{answer, argument};

/// An operation with its values.
pub(super) struct Call<'h> {
    pub(super) operation: Operation<'h>,
    pub(super) exchange: Exchange,
}

/// What a client has sent, with what it has got if the operation is `ok`.
pub(super) enum Exchange {
    Connect(Connect, Option<Granted>),
    Batch(Batch, Option<Vec<Reply>>),
}

impl<'h> Call<'h> {
    pub(super) fn read(operation: Operation<'h>) -> Result<Call<'h>, String> {
        let exchange = match operation.f() {
            name if Connect::NAMES.contains(&name) => Exchange::Connect(argument(&operation)?, answer(&operation)?),
            name if OPERATIONS.contains(&name) => Exchange::Batch(argument(&operation)?, answer(&operation)?),
            _ => return Err(unexpected(&operation, "a request of ZooKeeper")),
        };

        if let Exchange::Batch(batch, Some(replies)) = &exchange
            && replies.len() != batch.answered().len()
        {
            return Err(format!("{}: there must be one reply for each request", operation.events()));
        }
        Ok(Call { operation, exchange })
    }

    /// Returns the error with which it has ended.
    pub(super) fn error(&self) -> Option<&'h str> {
        self.operation.completion?.error.as_deref()
    }
}
