//! No system call is stopped.

use std::io;
use std::sync::Arc;

use nix::errno::Errno;
use tokio::process::Command;

#[derive(Clone, Copy)]
pub enum Rule {}

pub struct Call {
    pub thread: u32,
}

type Handler = dyn Fn(&Call) -> Result<(), Errno> + Send + Sync;

pub struct Interceptor(super::Never);

impl Interceptor {
    pub fn install(_: &mut Command, _: &[Rule]) -> io::Result<Interceptor> {
        super::refuse()
    }

    pub fn serve(self, _: Arc<Handler>) -> io::Result<()> {
        match self.0 {}
    }
}
