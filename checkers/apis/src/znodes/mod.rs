//! The requests of ZooKeeper and their answers.

mod answer;
mod connection;
mod request;

pub use answer::{Answer, Change, Code, Reply, Stat, WatchEvent};
pub use connection::{BAD_REPLY, Batch, Connect, EXPIRED, Granted, Slot, Ticket};
pub use request::{
    ANY_VERSION, Create, Grant, Grantee, Life, Permission, RESERVED, Reach, Request, User, WatchLists, WatchType,
};
