//! Small random histories of every kind, judged by the checkers and by brute force, with one file for each family of
//! objects. `make fuzz` runs many cases, `cargo test -p grudge-checkers --test checkers fuzz::` a few.

mod containers;
mod counter;
mod fenced;
mod jepsen;
mod kafka;
mod kv;
mod lock;
mod mutex;
mod register;
mod timestamps;
mod transactions;
mod watching;
