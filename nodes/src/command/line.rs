//! The two forms of `grudge node`: with options alone, and with a `zoo.cfg`.

use std::path::PathBuf;

use clap::error::ErrorKind;
use clap::{Arg, ArgMatches, Args, Command, FromArgMatches, value_parser};

use super::NodeArgs;
use crate::kind::ReplicaKind;
use crate::replica::bugs::Bug;

const FILE: &str = "file";
/// The options in whose place the file has keys.
const REPLACED: [&str; 13] = [
    "name",
    "advertise_client",
    "quota",
    "restore",
    "id",
    "data",
    "listen",
    "peers",
    "client",
    "seed",
    "tick",
    "snapshot_after",
    "voters",
];
const USAGE: &str = "\
grudge node [OPTIONS] --id <NUMBER> --data <DIR> --peer <NUMBER=HOST:PORT> --client <IP:PORT> <PROTOCOL>
       grudge node [OPTIONS] zab <ZOO_CFG>";

/// The command line of `grudge node`.
#[derive(Clone, Debug)]
pub enum NodeLine {
    /// Options describe the node.
    Options(Box<NodeArgs>),
    /// A `zoo.cfg` describes it.
    ZooFile(ZooFileArgs),
}

/// The arguments of `grudge node zab FILE`.
#[derive(Clone, Debug)]
#[cfg_attr(not(feature = "zab"), allow(dead_code))]
pub struct ZooFileArgs {
    pub(super) file: PathBuf,
    /// Keys that take precedence over those of the file.
    pub(super) settings: Vec<(String, String)>,
    pub(super) bugs: Vec<Bug>,
    pub(super) join: bool,
    pub(super) cluster: String,
    pub(super) events: Option<PathBuf>,
    pub(super) peer_secret_file: Option<PathBuf>,
    pub(super) snapshot_piece: u32,
}

impl Args for NodeLine {
    fn augment_args(command: Command) -> Command {
        let file = Arg::new(FILE)
            .value_name("ZOO_CFG")
            .value_parser(value_parser!(PathBuf))
            .conflicts_with_all(REPLACED)
            .help("For zab, ZooKeeper's configuration file in the place of --id, --data, --peer and --client");
        NodeArgs::augment_args(command).arg(file).override_usage(USAGE)
    }

    fn augment_args_for_update(command: Command) -> Command {
        NodeLine::augment_args(command)
    }
}

impl FromArgMatches for NodeLine {
    fn from_arg_matches(matches: &ArgMatches) -> Result<NodeLine, clap::Error> {
        let Some(file) = matches.get_one::<PathBuf>(FILE).cloned() else {
            return NodeArgs::from_arg_matches(matches).map(Box::new).map(NodeLine::Options);
        };
        if matches.get_one("protocol") != Some(&ReplicaKind::Zab) {
            return Err(clap::Error::raw(ErrorKind::ArgumentConflict, "only zab is started from a configuration file"));
        }

        Ok(NodeLine::ZooFile(ZooFileArgs {
            file,
            settings: matches.get_many("settings").unwrap_or_default().cloned().collect(),
            bugs: matches.get_many("bugs").unwrap_or_default().copied().collect(),
            join: matches.get_flag("join"),
            cluster: matches.get_one("cluster").cloned().expect("it has a default"),
            events: matches.get_one("events").cloned(),
            peer_secret_file: matches.get_one("peer_secret_file").cloned(),
            snapshot_piece: matches.get_one("snapshot_piece").copied().expect("it has a default"),
        }))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        NodeLine::from_arg_matches(matches).map(|line| *self = line)
    }
}
