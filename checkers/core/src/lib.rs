//! The interface of every checker: what it declares about itself, what it is told beside a history, and what it returns.
//!
//! This crate is a part of `grudge-checkers`, which exports all that is meant for users.

pub mod assumptions;
pub mod diagnosis;
pub mod judgement;
pub mod limits;
pub mod mentions;
pub mod parameters;
pub mod profile;
pub mod transactions;
pub mod verdict;
pub mod xml;
