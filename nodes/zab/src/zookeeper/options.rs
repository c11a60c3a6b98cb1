//! The options of the front end. Their names in `zoo.cfg` stand in brackets.

use std::path::PathBuf;

use super::four_letter::FourLetterCommand;

/// The limits of the front end, and the settings that it only reports.
#[derive(Clone, Debug)]
pub struct FrontEndOptions {
    /// The connections that one address may have; 0 means any number (`maxClientCnxns`).
    pub connections_per_address: usize,
    /// The unanswered requests beyond which each connection gets only one more (`globalOutstandingLimit`).
    pub outstanding_limit: usize,
    /// The four-letter commands that are answered (`4lw.commands.whitelist`).
    pub commands: AllowedCommands,
    /// The directory of the snapshots (`dataDir`), for the four-letter commands to report.
    pub data_dir: PathBuf,
    /// The directory of the log's segments (`dataLogDir`), for the same purpose.
    pub data_log_dir: PathBuf,
}

impl Default for FrontEndOptions {
    fn default() -> FrontEndOptions {
        FrontEndOptions {
            connections_per_address: 0,
            outstanding_limit: 1_000,
            commands: AllowedCommands::All,
            data_dir: PathBuf::new(),
            data_log_dir: PathBuf::new(),
        }
    }
}

/// The four-letter commands that a server answers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AllowedCommands {
    /// Every command.
    All,
    /// These commands, and `srvr`.
    Only(Vec<FourLetterCommand>),
}

impl AllowedCommands {
    /// Returns true if the command is answered. `srvr` always is, since ZooKeeper's scripts need it.
    pub(super) fn allow(&self, command: FourLetterCommand) -> bool {
        match self {
            AllowedCommands::All => true,
            AllowedCommands::Only(commands) => command == FourLetterCommand::Srvr || commands.contains(&command),
        }
    }
}
