//! `grudge hold`: stops one thread of another process for as long as the caller wants.
//!
//! A thread is stopped by its tracer and resumes when the tracer dies, because the kernel then detaches it. So the
//! tracer is a process of its own, which ends when its standard input does, and no cleanup is needed. (The harness
//! itself cannot trace: its runtime waits for its children, and would take their stops for exits.)

cfg_select! {
    target_os = "linux" => {
        mod tracer;
        pub use tracer::hold;
    }
    _ => {
        pub use crate::elsewhere::hold;
    }
}

use std::io;
use std::process::Stdio;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::process::{Child, ChildStdin, Command};
use tokio::time::timeout;

/// Line that `grudge hold` prints once the thread runs no code of its program any more.
const HELD: &str = "held";
/// Time limit for a thread to stop or resume: the program may have to be read from a busy disk.
const TIMEOUT: Duration = Duration::from_secs(20);

/// A `grudge hold` process, which keeps a thread stopped until this value is dropped or [`ThreadStopper::release`] is
/// called.
pub struct ThreadStopper {
    process: Child,
    /// Closing it resumes the thread.
    input: ChildStdin,
}

impl ThreadStopper {
    /// Stops a thread. The inner error says why the thread could not be stopped.
    pub async fn of(thread: i32) -> io::Result<Result<ThreadStopper, String>> {
        let mut command = Command::new(std::env::current_exe()?);
        command.arg("hold").arg(thread.to_string());
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);

        let mut process = command.spawn()?;
        let input = process.stdin.take().expect("it is piped");
        let mut output = BufReader::new(process.stdout.take().expect("it is piped"));
        let mut line = String::new();
        Ok(match timeout(TIMEOUT, output.read_line(&mut line)).await {
            Ok(Ok(_)) if line.trim_end() == HELD => Ok(ThreadStopper { process, input }),
            Ok(_) => {
                let mut errors = process.stderr.take().expect("it is piped");
                let mut error = String::new();
                drop(timeout(TIMEOUT, errors.read_to_string(&mut error)).await);
                Err(format!("cannot stop thread {thread}: {}", error.trim()))
            }
            Err(_) => Err(format!("thread {thread} does not stop within {TIMEOUT:?}")),
        })
    }

    /// Returns the process id of `grudge hold`, while it runs.
    pub fn id(&self) -> Option<i32> {
        self.process.id().and_then(|id| i32::try_from(id).ok())
    }

    /// Resumes the thread.
    pub async fn release(self) {
        let ThreadStopper { mut process, input } = self;
        drop(input);
        // If it does not end in time, dropping it kills it, which resumes the thread as well.
        drop(timeout(TIMEOUT, process.wait()).await);
    }
}
