//! Errors of the cluster's network.

use thiserror::Error;

/// Reason why the network cannot be used.
#[derive(Debug, Error)]
pub enum NetError {
    /// `iptables-restore` is not installed.
    #[error("partitions need iptables, which is not installed; install it with: sudo apt-get install iptables")]
    NoIptables,
    /// `iptables-restore` is installed but failed.
    #[error("iptables-restore failed in {place}: {cause}")]
    Iptables {
        /// Host or namespace in which it ran.
        place: String,
        /// Its exit status and standard error.
        cause: String,
    },
    /// A namespace, link, address or socket could not be made.
    #[error("cannot create the cluster's network: {step}: {cause}")]
    Setup {
        /// Step that failed.
        step: String,
        /// Error of the kernel.
        cause: String,
    },
    /// I/O error of a socket or device of the harness.
    #[error("the cluster's network cannot be used: {0}")]
    Io(#[from] std::io::Error),
    /// Nodes cannot reach each other although nothing is cut, or a test cut has no effect.
    #[error("the cluster's network does not work: {0}")]
    Broken(String),
}

impl NetError {
    /// Returns the cause alone, for a sentence that says what has failed.
    pub(crate) fn brief(&self) -> String {
        match self {
            NetError::Iptables { cause, .. } | NetError::Broken(cause) => cause.clone(),
            NetError::Setup { step, cause } => format!("{step}: {cause}"),
            NetError::Io(cause) => cause.to_string(),
            NetError::NoIptables => self.to_string(),
        }
    }
}

/// Turns the error of a step into a [`NetError`].
pub(super) fn failed<E: std::fmt::Display>(step: impl Into<String>) -> impl FnOnce(E) -> NetError {
    move |cause| NetError::Setup { step: step.into(), cause: cause.to_string() }
}
