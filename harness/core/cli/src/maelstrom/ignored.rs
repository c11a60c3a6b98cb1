//! Options that Maelstrom has, and that have nothing to do here. They are accepted, so that its command lines work.

use clap::Args;

#[derive(Debug, Args)]
#[command(next_help_heading = "Accepted as by Maelstrom, without effect")]
pub(super) struct IgnoredArgs {
    /// The run's folder always has each node's standard error in nodes/NAME/log
    #[arg(long)]
    log_stderr: bool,
    /// The run's folder always has all messages in messages.jsonl
    #[arg(long)]
    log_net_send: bool,
    /// The same as --log-net-send
    #[arg(long)]
    log_net_recv: bool,
    /// Use --json for results that programs read
    #[arg(long)]
    logging_json: bool,
    /// Nodes always end with the run; their files stay in its folder
    #[arg(long)]
    leave_db_running: bool,
    /// No node is reached over SSH
    #[arg(long, alias = "strict-host-key-checking")]
    no_ssh: bool,
    /// No node is reached over SSH
    #[arg(long, aliases = ["password", "ssh-private-key"], value_name = "NAME")]
    username: Option<String>,
}
