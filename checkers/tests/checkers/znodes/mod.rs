//! The model of ZooKeeper's API. Each test has a history with a right answer, and the same with a wrong one.

mod answers;
mod doubts;
mod script;
mod sessions;
mod watches;
