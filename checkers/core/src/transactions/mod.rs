//! The terms in which a test says what transactions promise.

pub mod anomaly;
pub mod isolation;
pub mod kind;
