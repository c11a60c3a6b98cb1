//! Tests of the broadcast: scenarios with snapshots, and random faults in the simulator.

mod chaos;
mod counter_app;
mod ensemble;
pub(crate) mod failpoint_faults;
mod forged_messages;
mod golden;
mod links;
mod planted_bugs;
