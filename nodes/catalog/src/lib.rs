//! The built-in system definitions, `systems/*.toml`, as texts for the harness.

mod compiled;

use clap::ValueEnum;
pub use compiled::{LeftOut, check_compiled};
use grudge_nodes_core::kind::ReplicaKind;
use grudge_nodes_core::own_replicas;
use include_dir::{Dir, include_dir};

static FOLDER: Dir<'_> = include_dir!("$CARGO_MANIFEST_DIR/systems");

/// The systems of others. Each built-in replica names its own.
const THIRD_PARTY: &[&str] = &[
    "etcd",
    "etcd-3.5.1",
    "zookeeper",
    "zookeeper-dynamic",
    "redis",
    "redis-sentinel",
    "redis-cluster",
    "rnacos",
    "consul",
    "postgres",
    "patroni",
    "patroni-psycopg",
    "mysql",
    "mariadb",
    "galera",
    "mongodb",
    "mongodb-sharded",
    "nats",
    "nats-kv",
    "rabbitmq",
    "pysyncobj",
    "antietcd",
    "beanstalkd",
    "ovsdb",
    "valkey",
    "leveldb",
    "duckdb",
    "tarantool",
    "meilisearch",
    "seaweedfs",
    "kvrocks",
];

/// Small applications, each named after the library that it is built with.
const APPLICATIONS: &[&str] = &[
    "apscheduler",
    "asyncmy",
    "bullmq",
    "celery",
    "dbutils",
    "ioredis",
    "pgqueuer",
    "portalocker",
    "psycopg-pool",
    "redis-py",
    "redis-py-sync",
    "rq",
    "saq",
    "taskiq-redis",
];

/// Returns the names of all systems, in the order in which they are listed.
pub fn names() -> impl Iterator<Item = &'static str> {
    let replicas = ReplicaKind::value_variants().iter().flat_map(|kind| kind.info().systems);
    replicas.chain(THIRD_PARTY).chain(APPLICATIONS).copied()
}

/// Returns the text of a system file.
#[must_use]
pub fn text(name: &str) -> Option<&'static str> {
    FOLDER.get_file(format!("{name}.toml")).map_or_else(|| own_replicas::system(name), |file| file.contents_utf8())
}

/// A client program or script of a built-in system.
#[derive(Clone, Copy, Debug)]
pub struct Program {
    /// Its path from the folder of the system files.
    pub path: &'static str,
    /// Its source code.
    pub text: &'static str,
}

/// Returns the programs of all systems.
pub fn programs() -> impl Iterator<Item = Program> {
    let files = FOLDER.get_dir("programs").into_iter().flat_map(Dir::files);
    files.filter_map(|file| Some(Program { path: file.path().to_str()?, text: file.contents_utf8()? }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_file_is_listed() {
        assert_eq!(names().find(|name| text(name).is_none()), None);
        assert_eq!(names().count(), FOLDER.files().count());
    }
}
