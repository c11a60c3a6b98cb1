//! The calls of whole APIs, as histories record them. Clients send these calls, and `grudge-checkers-invariants` compares
//! their answers with a model.
//!
//! This crate is a part of `grudge-checkers`, which exports all that is meant for users.
#![allow(missing_docs, reason = "the fields have the names that the documentation of each API explains")]

pub mod etcd;
pub mod znodes;
