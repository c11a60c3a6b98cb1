//! Generators of histories and reference implementations that several tests share.

pub mod arbitrary;
pub mod container;
pub mod contended;
pub mod fuzz;
pub mod isolation;
pub mod linearizable;
pub mod logs;
pub mod random;
pub mod service;
pub mod simulated;
