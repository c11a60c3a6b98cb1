//! Who makes a call.

/// A worker: one of the runner's concurrent tasks. It outlives the processes under which its operations are recorded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Worker(pub usize);
