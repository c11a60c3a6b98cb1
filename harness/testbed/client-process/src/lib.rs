//! Clients as separate processes, which faults can disconnect, pause and kill as they do nodes.
//!
//! A client process reads requests on standard input and writes answers to standard output, one JSON object a line.
//! `grudge client` is such a program for the built-in clients; any other program that implements the protocol works,
//! too.
//!
//! | request | answer |
//! |---|---|
//! | `start`: the worker, its workload, its node, time limits | `ok`, once the process is ready |
//! | `open` | `ok` with a new connection and session, or `fail` |
//! | `invoke`: one operation | `ok`, `fail` or `info` |
//! | `close` | `ok` once the session is closed |
//!
//! The manual's page `docs/clients.md` specifies the protocol.
//!
//! In `redis-sentinel`, the `address` of `start` is that of the sentinel. A `node` of an answer that is neither a name
//! nor an address of a node is recorded as it is, and malformed entries of `exchanges` are ignored.
#![allow(missing_docs, reason = "most items are public only for the other crates of the harness")]

pub mod defect;
mod pool;
pub mod process;
mod server;
pub mod slot;
pub mod wire;

pub use pool::{ClientPool, Clients};
pub use server::{FindClients, serve_with};
pub use slot::ClientConfig;
