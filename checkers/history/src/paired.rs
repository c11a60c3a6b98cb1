//! Histories whose calls are paired with their completions once, for all who read them.

use crate::{Event, History, HistoryError, Operation};

/// A history with its operations.
#[derive(Clone, Debug)]
pub struct PairedHistory<'h> {
    history: &'h History,
    operations: Vec<Operation<'h>>,
}

impl<'h> PairedHistory<'h> {
    /// Pairs the calls of a history with their completions.
    ///
    /// # Errors
    /// As [`History::operations`].
    pub fn new(history: &'h History) -> Result<Self, HistoryError> {
        Ok(PairedHistory { history, operations: history.operations()? })
    }

    /// Returns the history.
    #[must_use]
    pub fn history(&self) -> &'h History {
        self.history
    }

    /// Returns all events, including those of the nemesis.
    #[must_use]
    pub fn events(&self) -> &'h [Event] {
        &self.history.events
    }

    /// Returns the clients' operations, in the order of their calls.
    #[must_use]
    pub fn operations(&self) -> &[Operation<'h>] {
        &self.operations
    }

    /// Ends the borrow of the history, so that it can be moved, and keeps the result of the pairing.
    #[must_use]
    pub fn into_positions(self) -> OperationPositions {
        let position = |operation: &Operation<'_>| OperationPosition { call: operation.call, ret: operation.ret };
        OperationPositions(self.operations.iter().map(position).collect())
    }
}

/// The positions of all operations among the events of a history. They can be stored beside the history, unlike the
/// operations, which borrow it.
#[derive(Clone, Debug)]
pub struct OperationPositions(Vec<OperationPosition>);

#[derive(Clone, Copy, Debug)]
struct OperationPosition {
    call: usize,
    ret: Option<usize>,
}

impl OperationPositions {
    /// Looks the operations up in the history from which the positions were taken.
    ///
    /// # Panics
    /// If the history is shorter than that one.
    #[must_use]
    pub fn resolve<'h>(&self, history: &'h History) -> PairedHistory<'h> {
        let operation = |&OperationPosition { call, ret }: &OperationPosition| Operation {
            invoke: &history.events[call],
            completion: ret.map(|ret| &history.events[ret]),
            call,
            ret,
        };
        PairedHistory { history, operations: self.0.iter().map(operation).collect() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::csv;

    #[test]
    fn positions_give_the_same_operations_again() {
        let file = "process,type,f,value\n0,invoke,read,\nnemesis,info,start-pause,\n1,invoke,write,1\n0,ok,read,1\n";
        let (history, _) = csv::read(file.as_bytes());
        let positions = PairedHistory::new(&history).expect("it pairs").into_positions();

        let paired = positions.resolve(&history);
        let events: Vec<String> = paired.operations().iter().map(Operation::events).collect();
        assert_eq!(events, ["events 0 and 3", "event 2"]);
    }
}
