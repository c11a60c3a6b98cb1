//! Incremental monitor of transactions with timestamps, with the rules of [`transactions`](grudge_checkers_transactions).

use grudge_checkers_core::verdict::Witness;
use grudge_checkers_history::{Event, Operation};
use grudge_checkers_transactions::TimestampMonitor;

use super::Monitor;

impl Monitor for TimestampMonitor {
    fn called(&mut self, invoke: &Event, at: usize) {
        // A call by itself contradicts nothing.
        let _ = self.push(invoke, at);
    }

    fn ended(&mut self, operation: &Operation<'_>) -> Option<Witness> {
        self.push(operation.completion?, operation.ret?)
    }

    fn finish(&mut self) -> Option<Witness> {
        TimestampMonitor::end_history(self)
    }

    fn limitation(&self) -> Option<String> {
        TimestampMonitor::limitation(self)
    }

    fn remembers(&self) -> usize {
        TimestampMonitor::remembers(self)
    }
}
