//! The check `etcd-api`: small histories with one wrong answer each, and their neighbours without it.

mod admin;
mod keys;
mod leases;
mod queues;
mod story;
mod watches;
