//! The integration tests of the checkers. They are one binary, so that the library is linked once.
//!
//! `cargo test -p grudge-checkers --test checkers -- golden::` runs one module. Randomized tests run few cases by
//! default, and many with `GRUDGE_LONG=1`.

mod common;

mod ambiguous;
mod anomaly_names;
mod contended;
mod counterexamples;
mod csv;
mod etcd_api;
mod every_checker;
mod examples;
mod few_values;
mod foreign;
mod formats;
mod fuzz;
mod gate;
mod golden;
mod graph;
mod guess;
mod history;
mod initial_states;
mod integrity;
mod jepsen;
mod keys;
mod ladder;
mod logs;
mod long_histories;
mod lost_removals;
mod odd_histories;
mod partial_orders;
mod recipes;
mod refusals;
mod register_rules;
mod set;
mod spellings;
mod steps;
mod strategies;
mod timestamps;
mod told;
mod transactions;
mod znodes;
