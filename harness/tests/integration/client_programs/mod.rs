//! Tests of client programs: those of the built-in systems against a server that lies, and the failures and ignored
//! options of any program.

mod examples;
mod failures;
mod lies;

use std::fs;
use std::path::PathBuf;
use std::process::Output;

use serde_json::Value;
use tempfile::TempDir;

use crate::binary::{command, printed};

/// The folder of the server that lies.
const LIAR: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/integration/client_programs");
/// The port of that server. The client of MongoDB knows no other.
const PORT: u16 = 27017;
const SEED: u64 = 1;

/// A built-in system with a client program.
#[derive(Clone, Copy)]
struct Shipped {
    system: &'static str,
    /// The protocol that the server has to speak.
    protocol: &'static str,
    /// The Python module of its library.
    library: &'static str,
}

const BEANSTALKD: Shipped = Shipped { system: "beanstalkd", protocol: "beanstalk", library: "socket" };
const MEILISEARCH: Shipped = Shipped { system: "meilisearch", protocol: "meilisearch", library: "socket" };
const MONGODB: Shipped = Shipped { system: "mongodb", protocol: "mongodb", library: "pymongo" };
const NATS: Shipped = Shipped { system: "nats-kv", protocol: "nats", library: "nats" };
const OVSDB: Shipped = Shipped { system: "ovsdb", protocol: "ovsdb", library: "socket" };
const PATRONI: Shipped = Shipped { system: "patroni-psycopg", protocol: "postgres", library: "psycopg2" };
const RABBITMQ: Shipped = Shipped { system: "rabbitmq", protocol: "amqp", library: "pika" };
const REDIS: Shipped = Shipped { system: "redis-cluster", protocol: "redis", library: "redis" };

impl Shipped {
    /// Returns true if its library is installed, and otherwise skips the test.
    fn is_installed(self) -> bool {
        let missing = grudge_testing::missing_python_module(self.library);
        missing.map(|reason| grudge_testing::skip("python", reason)).is_none()
    }

    /// Describes a system that has the clients of this one, and the server that lies as its nodes.
    fn with_liar(self, lie: &str) -> toml::Table {
        let text = grudge_nodes::systems::text(self.system).expect("the system is built in");
        let shipped: toml::Table = text.parse().expect("its file is TOML");

        let liar = format!("{LIAR}/liar.py");
        let arguments = format!("{} {lie} {SEED} {{id}} {PORT} {{ip}} {{first-ip}}", self.protocol);
        let command: Vec<&str> = ["python3", "-B", &liar].into_iter().chain(arguments.split(' ')).collect();

        let of_clients =
            |key: &str| ["about", "client", "workloads", "parameters", "isolation", "versions"].contains(&key);
        let mut system: toml::Table = shipped.into_iter().filter(|(key, _)| of_clients(key)).collect();
        system.insert("name".to_owned(), "liar".into());
        system.insert("client-port".to_owned(), i64::from(PORT).into());
        system.insert("command".to_owned(), command.into());
        system
    }
}

/// A finished run.
struct Run {
    output: Output,
    folder: TempDir,
    workload: String,
}

impl Run {
    /// Tests a system without faults. The programs of the built-in systems lie beside its file.
    fn of(system: &toml::Table, workload: &str, options: &str) -> Run {
        let folder = tempfile::tempdir().expect("a temporary folder");
        fs::write(folder.path().join("liar.toml"), system.to_string()).expect("a temporary file");

        fs::create_dir(folder.path().join("programs")).expect("a temporary folder");
        for program in grudge_nodes::systems::programs() {
            fs::write(folder.path().join(program.path), program.text).expect("a temporary file");
        }

        let line = format!("test liar.toml --workload {workload} --faults none --seed {SEED} --rate 150 {options}");

        // Each worker would otherwise compile its library anew, which takes longer than the run.
        let output = command(folder.path(), &line).env_remove("PYTHONDONTWRITEBYTECODE").output();
        let output = output.expect("the binary was built");
        Run { output, folder, workload: workload.to_owned() }
    }

    fn path(&self, file: &str) -> PathBuf {
        self.folder.path().join(format!("store/liar-{}/latest/{file}", self.workload))
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.path(file)).unwrap_or_else(|error| panic!("{file}: {error}\n{}", self.printed()))
    }

    /// Returns the records of its checks.
    fn checks(&self) -> Vec<Value> {
        let results: Value = serde_json::from_str(&self.read("results.json")).expect("it is JSON");
        results["judgements"].as_array().expect("the results list the checks").clone()
    }

    fn verdict(&self) -> &'static str {
        match self.output.status.code() {
            Some(0) => "valid",
            Some(1) => "invalid",
            Some(2) => "unknown",
            _ => panic!("{}", self.printed()),
        }
    }

    fn printed(&self) -> String {
        format!("seed {SEED}\n{}", printed(&self.output))
    }
}
