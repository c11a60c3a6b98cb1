//! The client's side of TLS in a build without the feature `tls`, which refuses every configuration.

use std::io;

use tokio::net::TcpStream;

use super::access::{Stream, Tls};

pub(super) fn cause(_: &io::Error) -> Option<String> {
    None
}

impl Tls {
    pub(super) async fn secure(&self, _: TcpStream, _: Option<&str>) -> Result<Stream, String> {
        Err("tls-not-compiled".to_owned())
    }

    pub(super) fn load(&self) -> Result<(), String> {
        Err("this build lacks TLS: build it with the feature `tls` of the crate `grudge`".to_owned())
    }
}
