//! A pipe between a container and its log.
//!
//! Programs in images open `/dev/stdout` and `/dev/stderr` by name, which engines make pipes. If they were the log
//! itself, that would truncate it, or be refused to any user but its owner.

use std::fs::{File, Permissions};
use std::io::{self, Write};
use std::os::fd::OwnedFd;
use std::os::unix::fs::PermissionsExt;
use std::thread;

use tokio::sync::oneshot;

/// Copies from a pipe to a log, until the last writer has gone.
pub struct OutputCopy(oneshot::Receiver<()>);

impl OutputCopy {
    /// Begins to copy, and returns the end of the pipe for the container.
    pub fn begin(mut log: impl Write + Send + 'static) -> io::Result<(OutputCopy, File)> {
        let (mut reader, writer) = io::pipe()?;
        let writer = File::from(OwnedFd::from(writer));
        writer.set_permissions(Permissions::from_mode(0o666))?;

        let (copying, ended) = oneshot::channel();
        thread::Builder::new().name("output".to_owned()).spawn(move || {
            // A log that cannot be written must not stop its node.
            drop(io::copy(&mut reader, &mut log).or_else(|_| io::copy(&mut reader, &mut io::sink())));
            drop(copying);
        })?;
        Ok((OutputCopy(ended), writer))
    }

    /// Waits until the log has all that was written.
    pub async fn finished(self) {
        drop(self.0.await);
    }
}
