//! ZooKeeper's client protocol over TCP, in front of [`crate::znode`].
//!
//! `jute` encodes fields, and `wire` messages. `server` accepts connections, `session` carries the requests of one, and
//! `traffic` counts and limits them. `four_letter` answers the plain-text commands, and `tls` secures a second port.

mod four_letter;
pub mod jute;
mod options;
mod server;
mod session;
pub mod tls;
mod traffic;
pub mod wire;

pub use four_letter::FourLetterCommand;
pub use options::{AllowedCommands, FrontEndOptions};
pub use server::{Listeners, SecureListener, serve, serve_with};

#[cfg(test)]
mod tests;
