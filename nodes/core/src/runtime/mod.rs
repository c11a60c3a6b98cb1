//! The two ways to run a replica: the [`driver`] gives it real sockets and disks, and the simulator ([`sim`]) virtual
//! ones. Both use the same queue of outputs and the same limits.

pub mod connections;
pub mod driver;
pub mod event_loops;
pub mod events;
pub mod limits;
mod outbox;
pub mod sim;
pub mod tasks;
