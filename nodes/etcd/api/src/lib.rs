//! The messages and services of etcd's API, for the replicas that serve it and for the clients that call it.
//!
//! `make proto` generates them from `nodes/etcd/proto/`.
#![allow(missing_docs, clippy::all, clippy::pedantic, rustdoc::all, reason = "generated")]

include!("generated/etcd.rs");

/// The descriptions of all messages, as an encoded `FileDescriptorSet`.
pub const DESCRIPTORS: &[u8] = include_bytes!("generated/descriptors.pb");
