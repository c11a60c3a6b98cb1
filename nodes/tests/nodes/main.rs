//! The integration tests of the replicas. They share one binary, so that the library is linked only once.

mod consul;
mod etcdctl;
mod formats;
mod zookeeper;
