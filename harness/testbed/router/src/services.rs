//! [Maelstrom's services](https://github.com/jepsen-io/maelstrom/blob/main/doc/services.md): key-value stores of three
//! consistency levels, and an oracle of timestamps.

use std::collections::{HashMap, VecDeque};

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::message::error;

pub(super) const NAMES: [&str; 4] = ["lin-kv", "seq-kv", "lww-kv", "lin-tso"];

/// The number of states that `seq-kv` keeps, the present one included.
const KEPT_STATES: usize = 32;

#[derive(Default)]
pub(super) struct Services {
    linearizable: HashMap<Value, Value>,
    sequential: SequentialStore,
    last_write_wins: [LwwReplica; 2],
    next_timestamp: u64,
}

impl Services {
    /// Answers a request of a client to one of the services.
    pub(super) fn handle(&mut self, service: &str, client: &str, request: &Value, rng: &mut ChaCha8Rng) -> Value {
        match service {
            "lin-kv" => {
                let Effect { reply, written } = perform(request, self.linearizable.get(&request["key"]));
                self.linearizable.extend(written.map(|value| (request["key"].clone(), value)));
                reply
            }
            "seq-kv" => self.sequential.handle(client, request, rng),
            "lww-kv" => self.handle_lww(request, rng),
            _ if request["type"] == "ts" => {
                self.next_timestamp += 1;
                json!({ "type": "ts_ok", "ts": self.next_timestamp - 1 })
            }
            _ => not_supported(),
        }
    }

    /// Lets a random replica answer, which has sometimes heard from the other one.
    fn handle_lww(&mut self, request: &Value, rng: &mut ChaCha8Rng) -> Value {
        let [first, second] = &mut self.last_write_wins;
        let (replica, other) = if rng.random() { (first, second) } else { (second, first) };
        if rng.random_ratio(1, 4) {
            for (key, write) in std::mem::take(&mut other.unsent) {
                replica.merge(key, write);
            }
        }

        let key = &request["key"];
        let Effect { reply, written } = perform(request, replica.values.get(key).map(|write| &write.value));
        if let Some(value) = written {
            let write = StampedValue { stamp: (replica.clock + 1, rng.random()), value };
            replica.unsent.insert(key.clone(), write.clone());
            replica.merge(key.clone(), write);
        }
        reply
    }
}

/// The reply to a request, and the value that it stores.
struct Effect {
    reply: Value,
    written: Option<Value>,
}

/// Performs a request on a key with this value.
fn perform(request: &Value, value: Option<&Value>) -> Effect {
    let answer = |reply| Effect { reply, written: None };
    let write = |kind, key| Effect { reply: json!({ "type": kind }), written: Some(request[key].clone()) };

    match (request["type"].as_str().unwrap_or_default(), value) {
        ("write", _) => write("write_ok", "value"),
        ("read", Some(value)) => answer(json!({ "type": "read_ok", "value": value })),
        ("cas", Some(value)) if *value == request["from"] => write("cas_ok", "to"),
        ("cas", Some(value)) => answer(error(22, &format!("current value {value} is not {}", request["from"]))),
        ("cas", None) if request["create_if_not_exists"] == true => write("cas_ok", "to"),
        ("read" | "cas", None) => answer(error(20, "key does not exist")),
        _ => answer(not_supported()),
    }
}

fn not_supported() -> Value {
    error(10, "the service has no such request")
}

/// A store in which a request that changes nothing may see an earlier state, but none before the last of its client.
#[derive(Default)]
struct SequentialStore {
    values: HashMap<Value, Value>,
    /// The number of the present state.
    present: usize,
    /// The steps to the last states, oldest first.
    steps: VecDeque<Step>,
    /// The state that each client has seen last.
    seen: HashMap<String, usize>,
}

struct Step {
    key: Value,
    before: Option<Value>,
}

impl SequentialStore {
    fn handle(&mut self, client: &str, request: &Value, rng: &mut ChaCha8Rng) -> Value {
        let key = &request["key"];
        let seen = self.seen.entry(client.to_owned()).or_default();
        let age = rng.random_range(0..=self.steps.len().min(self.present - *seen));

        let later_steps = self.steps.range(self.steps.len() - age..);
        let undone = later_steps.into_iter().find(|step| step.key == *key);
        let old = undone.map_or_else(|| self.values.get(key), |step| step.before.as_ref());

        let Effect { reply, written } = perform(request, old);
        if written.is_none() || written.as_ref() == old {
            *seen = self.present - age;
            return reply;
        }

        // A change happens in the present.
        let before = self.values.get(key).cloned();
        let Effect { reply, written } = perform(request, before.as_ref());
        self.values.extend(written.map(|value| (key.clone(), value)));

        self.steps.push_back(Step { key: key.clone(), before });
        if self.steps.len() == KEPT_STATES {
            self.steps.pop_front();
        }
        self.present += 1;
        *seen = self.present;
        reply
    }
}

#[derive(Default)]
struct LwwReplica {
    /// Its Lamport clock.
    clock: u64,
    values: HashMap<Value, StampedValue>,
    /// Its writes of which the other replica has not heard.
    unsent: HashMap<Value, StampedValue>,
}

#[derive(Clone)]
struct StampedValue {
    /// The time of its write, and a random number that decides between equal times.
    stamp: (u64, u64),
    value: Value,
}

impl LwwReplica {
    fn merge(&mut self, key: Value, write: StampedValue) {
        self.clock = self.clock.max(write.stamp.0);
        if self.values.get(&key).is_none_or(|present| present.stamp < write.stamp) {
            self.values.insert(key, write);
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    /// Lets one client write 1, 2, …, and returns what another reads after each write and 100 times at the end.
    fn reads_of(service: &str) -> Vec<u64> {
        let mut services = Services::default();
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let mut read_after = |value: u64| {
            if value <= 100 {
                services.handle(service, "n1", &json!({ "type": "write", "key": "k", "value": value }), &mut rng);
            }
            services.handle(service, "n2", &json!({ "type": "read", "key": "k" }), &mut rng)["value"].as_u64()
        };
        (1..=200).map(|value| read_after(value).unwrap_or(0)).collect()
    }

    #[test]
    fn each_store_is_as_weak_as_it_may_be() {
        let [linearizable, sequential, eventual] = ["lin-kv", "seq-kv", "lww-kv"].map(reads_of);
        assert_eq!(linearizable[..100], Vec::from_iter(1..=100));
        assert!(sequential.is_sorted() && sequential != linearizable && sequential[199] == 100, "{sequential:?}");
        assert!(!eventual.is_sorted() && eventual[180..].iter().all(|value| *value == eventual[199]), "{eventual:?}");
    }

    #[test]
    fn a_compare_and_set_has_maelstroms_errors() {
        let cas = |create: bool| json!({ "type": "cas", "from": 1, "to": 2, "create_if_not_exists": create });
        assert_eq!(perform(&cas(false), None).reply["code"], 20);
        assert_eq!(perform(&cas(true), Some(&json!(3))).reply["code"], 22);
        assert_eq!(perform(&cas(true), None).written, Some(json!(2)));
    }
}
