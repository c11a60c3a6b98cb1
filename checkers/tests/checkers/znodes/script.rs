//! Histories of one tree, written call by call.

use grudge_checkers::checker::Checker;
use grudge_checkers::diagnosis::Diagnosis;
use grudge_checkers::history::{Event, History, Kind, Process};
use grudge_checkers::linearizability::Limits;
use grudge_checkers::paired::PairedHistory;
use grudge_checkers::recipes::znodes::{
    ANY_VERSION, Answer, Batch, Change, Code, Connect, Create, Grant, Granted, Life, Reply, Request, Slot, Ticket,
    WatchEvent,
};
use serde_json::{Value, json};

const MILLISECOND: u64 = 1_000_000;
pub const TIMEOUT_MS: i32 = 1_000;

/// A history in which the sessions 1 and 2 are open in the slots A and B, and `/t` was created at the zxid 10.
pub struct Script {
    events: Vec<Event>,
    process: u64,
    time: u64,
    /// The server of the next calls.
    pub node: &'static str,
}

pub fn ticket(session: i64) -> Ticket {
    Ticket { session, password: "right".to_owned() }
}

pub fn znode(path: &str) -> Create {
    let life = Life::Persistent;
    Create { path: path.to_owned(), data: None, acl: Grant::open(), life, sequential: false, with_stat: false }
}

pub fn create(path: &str) -> Request {
    Request::Create(znode(path))
}

pub fn delete(path: &str) -> Request {
    Request::Delete { path: path.to_owned(), version: ANY_VERSION }
}

pub fn children(path: &str) -> Request {
    Request::GetChildren { path: path.to_owned(), watch: false }
}

pub fn path(path: &str) -> Answer {
    Answer::Path(path.to_owned())
}

pub fn names(names: &[&str]) -> Answer {
    Answer::Names(names.iter().map(|name| (*name).to_owned()).collect())
}

pub fn error(code: Code) -> Answer {
    Answer::Error(code)
}

pub fn event(change: Change, path: &str) -> WatchEvent {
    WatchEvent { change, path: path.to_owned() }
}

impl Script {
    pub fn new() -> Script {
        let mut script = Script { events: Vec::new(), process: 0, time: 0, node: "n1" };
        script.connect(Slot::A, 0, None, Ok(ticket(1)));
        script.connect(Slot::B, 0, None, Ok(ticket(2)));
        script.create(Slot::A, 10, znode("/t"));
        script
    }

    /// Makes a connection, which is granted with a ticket or fails with an error.
    pub fn connect(&mut self, slot: Slot, zxid: i64, ticket: Option<Ticket>, result: Result<Ticket, &str>) {
        let connect = Connect { slot, server: 0, zxid, timeout_ms: TIMEOUT_MS, ticket };
        let granted = result.map(|ticket| json!(Granted { ticket, timeout_ms: TIMEOUT_MS }));
        self.call(connect.name(), json!(connect), granted, Kind::Fail);
    }

    pub fn resume(&mut self, slot: Slot, zxid: i64, session: i64) {
        self.connect(slot, zxid, Some(ticket(session)), Ok(ticket(session)));
    }

    pub fn create(&mut self, slot: Slot, zxid: i64, create: Create) {
        let answer = path(&create.path);
        self.ask(slot, zxid, Request::Create(create), answer);
    }

    pub fn ask(&mut self, slot: Slot, zxid: i64, request: Request, answer: Answer) {
        self.reply(slot, request, Reply { zxid, events: Vec::new(), answer });
    }

    /// Sends a ping, before whose answer these events arrive.
    pub fn receive(&mut self, slot: Slot, zxid: i64, events: &[WatchEvent]) {
        self.reply(slot, Request::Ping, Reply { zxid, events: events.to_vec(), answer: Answer::Done });
    }

    pub fn reply(&mut self, slot: Slot, request: Request, reply: Reply) {
        self.exchange(Batch { slot, requests: vec![request] }, &[reply]);
    }

    pub fn exchange(&mut self, batch: Batch, replies: &[Reply]) {
        self.call(batch.name(), json!(batch), Ok(json!(replies)), Kind::Ok);
    }

    /// Sends requests whose outcome is unknown.
    pub fn lose(&mut self, slot: Slot, requests: Vec<Request>, error: &str) {
        let batch = Batch { slot, requests };
        self.call(batch.name(), json!(batch), Err(error), Kind::Info);
        self.process += 1;
    }

    pub fn wait(&mut self, millis: u64) {
        self.time += millis * MILLISECOND;
    }

    pub fn inject_fault(&mut self) {
        self.push(Event { process: Process::Nemesis, kind: Kind::Info, f: "start-kill".to_owned(), ..Event::empty() });
    }

    fn call(&mut self, f: &str, value: Value, result: Result<Value, &str>, failure: Kind) {
        let process = Process::Client(self.process);
        let node = Some(self.node.to_owned());
        let call = Event { process, kind: Kind::Invoke, f: f.to_owned(), value, node, ..Event::empty() };

        self.push(call.clone());
        self.push(match result {
            Ok(value) => Event { kind: Kind::Ok, value, ..call },
            Err(error) => Event { kind: failure, error: Some(error.to_owned()), ..call },
        });
    }

    fn push(&mut self, event: Event) {
        self.wait(1);
        self.events.push(Event { index: self.events.len() as u64, time: self.time, ..event });
    }

    pub fn diagnose(self) -> Diagnosis {
        let history: History = self.events.into_iter().collect();
        let checker: Checker = "zookeeper-api".parse().expect("there is such a checker");
        checker.diagnose(&PairedHistory::new(&history).expect("its events pair"), &Limits::default())
    }

    /// Returns the name of its anomaly, or else that of its verdict.
    pub fn judge(self) -> String {
        let diagnosis = self.diagnose();
        diagnosis.anomaly.unwrap_or_else(|| diagnosis.verdict.name().to_owned())
    }
}
