//! The priority of the threads that write, encode or free large parts of a state.

/// On a busy core, such a thread gets about a sixth of the time that the replica's own gets (`sched(7)`).
const NICENESS: i32 = 8;

/// Lets the replica's own thread come before the calling one. On Linux, each thread has its own nice value.
pub fn lower_priority() {
    // Only the latency of small requests depends on it.
    let _ = rustix::process::nice(NICENESS);
}
