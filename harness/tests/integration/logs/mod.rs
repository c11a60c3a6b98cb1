//! Tests of `grudge check` with other programs: those that write logs, and models of the user.

mod doubts;
mod own_model;
mod presets;
