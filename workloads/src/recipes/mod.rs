//! Recipes: what people build on a [`Coordinator`](crate::client::coordinator::Coordinator), after ZooKeeper's "Recipes
//! and Solutions". Each file has a recipe's rounds, its client for all protocols, and one planted mistake of that
//! client.

pub(crate) mod barrier;
pub(crate) mod config;
pub(crate) mod double_barrier;
pub(crate) mod election;
pub(crate) mod fair_lock;
pub(crate) mod group;
mod holder;
pub(crate) mod ids;
pub(crate) mod load_balancer;
pub(crate) mod multi_lock;
pub(crate) mod naive_lock;
mod provider;
pub(crate) mod queue;
pub(crate) mod read_write_lock;
pub(crate) mod reentrant_lock;
mod rounds;
pub(crate) mod semaphore;
pub(crate) mod service_registry;
