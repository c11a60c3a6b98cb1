//! Nodes for all of Maelstrom's workloads, behind the interface of its clients.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use grudge_checkers::history::Event;
use grudge_workloads::client::maelstrom::{self, MaelstromApi, ReplyReader};
use grudge_workloads::client::{ClientSession, Effect, Protocol, RequestError};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::lie::{INVENTED, Liar, Lie};
use super::replicas::{Refused, Replicas, State, ask};
use super::run::{self, Client, Place, RunResult};

/// Answers the requests of clients.
pub trait Program: Send + 'static {
    fn answer(&mut self, node: usize, request: &Value) -> Value;
}

pub async fn run(workload: &str, program: impl Program, faults: Vec<Event>, seed: u64) -> RunResult {
    let program: Arc<Mutex<Box<dyn Program>>> = Arc::new(Mutex::new(Box::new(program)));
    let reader = ReplyReader::default();
    let connect = |node| Client {
        session: Session { program: Arc::clone(&program), node },
        operations: maelstrom::operations(workload, reader.clone()).expect("it is one of Maelstrom's"),
    };
    run::run(run::workload(workload, &[Protocol::Maelstrom], seed), faults, &connect).await
}

#[derive(Clone, Default)]
pub struct Data {
    elements: BTreeSet<i64>,
    /// The value of a counter, or the number of ids that were generated.
    sum: i64,
    /// Registers and lists.
    pub keys: BTreeMap<String, Value>,
    /// The messages of each log by their offsets.
    pub logs: BTreeMap<String, BTreeMap<i64, Value>>,
    committed: BTreeMap<String, i64>,
}

#[derive(Clone)]
pub enum Update {
    Insert(i64),
    Add(i64),
    /// The steps of a transaction.
    Steps(Vec<Value>),
    Send {
        key: String,
        offset: i64,
        message: Value,
    },
    Commit(Value),
}

/// Performs the step of a transaction, and returns it with the value that it has read.
fn perform(keys: &mut BTreeMap<String, Value>, step: &Value) -> Value {
    let value = keys.entry(step[1].to_string()).or_default();
    match (step[0].as_str(), value) {
        (Some("r"), value) => return json!(["r", step[1], value]),
        (Some("append"), Value::Array(list)) => list.push(step[2].clone()),
        (Some("append"), value) => *value = json!([step[2]]),
        (_, value) => *value = step[2].clone(),
    }
    step.clone()
}

fn offsets(object: &Value) -> impl Iterator<Item = (&String, i64)> {
    object.as_object().into_iter().flatten().map(|(key, offset)| (key, offset.as_i64().expect("an offset")))
}

impl State for Data {
    type Write = Update;

    fn apply(&mut self, update: &Update) {
        match update {
            Update::Insert(element) => drop(self.elements.insert(*element)),
            Update::Add(delta) => self.sum += delta,
            Update::Steps(steps) => steps.iter().for_each(|step| drop(perform(&mut self.keys, step))),
            Update::Send { key, offset, message } => {
                // A repeated message is appended once more.
                let log = self.logs.entry(key.clone()).or_default();
                let end = log.last_key_value().filter(|_| log.get(offset) == Some(message)).map(|(last, _)| last + 1);
                log.insert(end.unwrap_or(*offset), message.clone());
            }
            Update::Commit(committed) => self.committed.extend(offsets(committed).map(|(key, it)| (key.clone(), it))),
        }
    }
}

pub struct Nodes {
    is_counter: bool,
    pub replicas: Replicas<Data>,
    /// The highest offset that each log has given out.
    last_offsets: BTreeMap<String, i64>,
}

/// The code of an error.
struct Code(u8);

impl From<Refused> for Code {
    fn from(_: Refused) -> Code {
        Code(11)
    }
}

impl Program for Nodes {
    fn answer(&mut self, node: usize, request: &Value) -> Value {
        self.replicas.tick();
        let kind = request["type"].as_str().expect("a request has a type");
        match self.perform(node, kind, request) {
            Ok(mut reply) => {
                reply["type"] = format!("{kind}_ok").into();
                reply
            }
            Err(Code(code)) => json!({ "type": "error", "code": code }),
        }
    }
}

impl Nodes {
    pub fn new(workload: &str, liar: Liar) -> Nodes {
        let replicas = Replicas::new(Data::default(), liar);
        Nodes { is_counter: workload.ends_with("counter"), replicas, last_offsets: BTreeMap::new() }
    }

    fn invented(&mut self) -> Option<i64> {
        self.replicas.liar.tells(Lie::Invent).then_some(INVENTED)
    }

    fn acknowledge(&mut self, update: Update) -> Result<Value, Code> {
        self.replicas.write(update)?;
        Ok(json!({}))
    }

    fn perform(&mut self, node: usize, kind: &str, request: &Value) -> Result<Value, Code> {
        let number = |key: &str| request[key].as_i64();
        match kind {
            "echo" => Ok(json!({ "echo": self.invented().map_or_else(|| request["echo"].clone(), Value::from) })),
            "generate" => {
                let id = self.replicas.view(node).sum - i64::from(self.replicas.liar.tells(Lie::Reuse));
                self.replicas.write(Update::Add(1))?;
                Ok(json!({ "id": id }))
            }
            "read" | "write" | "cas" if request.get("key").is_some() => self.register(node, kind, request),
            "add" if self.is_counter => self.acknowledge(Update::Add(number("delta").expect("a delta"))),
            "add" | "broadcast" => {
                self.acknowledge(Update::Insert(number("element").or(number("message")).expect("one")))
            }
            "read" if self.is_counter => {
                Ok(json!({ "value": self.invented().unwrap_or(self.replicas.view(node).sum) }))
            }
            "read" => {
                let elements: Vec<i64> =
                    self.invented().into_iter().chain(self.replicas.view(node).elements.clone()).collect();
                Ok(json!({ "value": elements, "messages": elements }))
            }
            "txn" => self.transaction(node, request["txn"].as_array().expect("steps")),
            "send" => self.send(request["key"].as_str().expect("a key"), &request["msg"]),
            "poll" => Ok(json!({ "msgs": self.poll(node, &request["offsets"]) })),
            "commit_offsets" => self.acknowledge(Update::Commit(request["offsets"].clone())),
            _ => {
                let invented = self.invented();
                let committed = &self.replicas.view(node).committed;
                let keys = request["keys"].as_array().into_iter().flatten().filter_map(Value::as_str);
                let listed: Value =
                    keys.filter_map(|key| Some((key, invented.or(committed.get(key).copied())?))).collect();
                Ok(json!({ "offsets": listed }))
            }
        }
    }

    fn register(&mut self, node: usize, kind: &str, request: &Value) -> Result<Value, Code> {
        let key = &request["key"];
        let write = |value: &Value| Update::Steps(vec![json!(["w", key, value])]);
        if kind == "write" {
            return self.acknowledge(write(&request["value"]));
        }

        let found = self.replicas.view(node).keys.get(&key.to_string()).cloned().ok_or(Code(20))?;
        match kind {
            "read" => Ok(json!({ "value": self.invented().map_or(found, Value::from) })),
            _ if found == request["from"] => self.acknowledge(write(&request["to"])),
            _ => Err(Code(22)),
        }
    }

    fn transaction(&mut self, node: usize, steps: &[Value]) -> Result<Value, Code> {
        let stored = &self.replicas.view(node).keys;
        let touched = steps.iter().filter_map(|step| stored.get_key_value(&step[1].to_string()));
        let mut keys: BTreeMap<String, Value> = touched.map(|(key, value)| (key.clone(), value.clone())).collect();
        let mut done: Vec<Value> = steps.iter().map(|step| perform(&mut keys, step)).collect();

        if let Some(read) = done.iter_mut().find(|step| step[0] == "r" && !step[2].is_null())
            && let Some(invented) = self.invented()
        {
            match &mut read[2] {
                Value::Array(list) => list.push(invented.into()),
                value => *value = invented.into(),
            }
        }

        if steps.iter().any(|step| step[0] != "r") {
            self.replicas.write(Update::Steps(steps.to_vec()))?;
        }
        Ok(json!({ "txn": done }))
    }

    fn send(&mut self, key: &str, message: &Value) -> Result<Value, Code> {
        let stored = self.replicas.current.logs.get(key).and_then(|log| log.keys().last().copied());
        let offset = match self.last_offsets.get(key).copied().max(stored) {
            Some(last) if self.replicas.liar.tells(Lie::Reuse) => last,
            last => last.map_or(0, |last| last + 1),
        };

        self.last_offsets.insert(key.to_owned(), offset);
        self.replicas.write(Update::Send { key: key.to_owned(), offset, message: message.clone() })?;
        Ok(json!({ "offset": offset }))
    }

    fn poll(&mut self, node: usize, from: &Value) -> BTreeMap<String, Vec<(i64, Value)>> {
        let logs = &self.replicas.view(node).logs;
        let records = |(key, from): (&String, i64)| {
            let records = logs.get(key)?.range(from..).map(|(offset, message)| (*offset, message.clone()));
            Some((key.clone(), records.collect()))
        };
        let mut found: BTreeMap<String, Vec<(i64, Value)>> = offsets(from).filter_map(records).collect();

        if let Some((_, message)) = found.values_mut().flatten().next()
            && let Some(invented) = self.invented()
        {
            *message = invented.into();
        }
        found
    }
}

struct Session {
    program: Arc<Mutex<Box<dyn Program>>>,
    node: usize,
}

impl Place for Session {
    fn node(&self) -> usize {
        self.node
    }
}

impl ClientSession for Session {
    type Error = RequestError;

    async fn sleep(&mut self, time: Duration) {
        sleep(time).await;
    }
}

impl MaelstromApi for Session {
    async fn exchange(&mut self, _: Effect, request: &Value) -> Result<Value, RequestError> {
        let node = self.node;
        Ok(ask(&self.program, |program| program.answer(node, request)).await)
    }
}
