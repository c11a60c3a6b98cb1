//! Tests of the state machine, of requests, and of simulated clusters under random faults.

mod bugs;
mod chaos;
mod cluster;
mod costs;
mod failpoint_scripts;
mod history;
mod lease_clients;
mod leases;
mod limits;
mod other_log;
mod pieces;
mod requests;
mod semantics;
mod steps;
