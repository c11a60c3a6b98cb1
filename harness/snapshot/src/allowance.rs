//! The limit of the memory that a snapshot takes. It is checked before anything is read, since a file may be huge.

use std::cell::Cell;

use anyhow::{Result, ensure};

pub(crate) struct Allowance {
    limit: usize,
    used: Cell<usize>,
}

impl Allowance {
    pub(crate) fn of(limit: usize) -> Allowance {
        Allowance { limit, used: Cell::new(0) }
    }

    pub(crate) fn take(&self, bytes: usize) -> Result<()> {
        self.used.update(|used| used.saturating_add(bytes));
        ensure!(self.used.get() <= self.limit, "it would take more than the {} MiB that are left", self.limit >> 20);
        Ok(())
    }

    pub(crate) fn used(&self) -> usize {
        self.used.get()
    }
}
