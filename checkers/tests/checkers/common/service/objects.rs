//! Objects that answer random requests correctly.

use std::collections::{BTreeMap, VecDeque};

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

/// The number of the accounts of a bank, and of the objects of transactions.
const PARTS: u64 = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ObjectKind {
    Register,
    FiveValues,
    CasRegister,
    Text,
    Queue,
    Stack,
    PriorityQueue,
    Membership,
    Lock,
    FencedLock,
    Counter,
    UpDownCounter,
    Set,
    Bank,
    Lists,
    Cells,
    Messages,
    Sequences,
}

/// Each kind with the models that it satisfies.
pub const MODELS: [(ObjectKind, &[&str]); 18] = [
    (ObjectKind::Register, &["register", "linearizable", "sequential", "convergent", "ladder", "durability"]),
    (ObjectKind::FiveValues, &["register"]),
    (ObjectKind::CasRegister, &["cas-register"]),
    (ObjectKind::Text, &["kv"]),
    (ObjectKind::Queue, &["queue", "unordered-queue"]),
    (ObjectKind::Stack, &["stack"]),
    (ObjectKind::PriorityQueue, &["priority-queue"]),
    (ObjectKind::Membership, &["lin-set"]),
    (ObjectKind::Lock, &["mutex", "owned-mutex", "reentrant-mutex", "semaphore"]),
    (ObjectKind::FencedLock, &["fenced-mutex"]),
    (ObjectKind::Counter, &["counter"]),
    (ObjectKind::UpDownCounter, &["counter", "pn-counter"]),
    (ObjectKind::Set, &["set", "set-full", "eventual-set", "durability"]),
    (ObjectKind::Bank, &["bank+fresh-reads", "bank-overdraft+fresh-reads"]),
    (ObjectKind::Lists, &["list-append", "durability"]),
    (ObjectKind::Cells, &["rw-register"]),
    (ObjectKind::Messages, &["kafka", "kafka+ordered-sends", "log"]),
    (ObjectKind::Sequences, &["monotonic"]),
];

/// A request with its answer, which is none if it has failed.
pub struct Exchange {
    pub f: &'static str,
    pub argument: Value,
    pub result: Option<Value>,
}

/// A request that has not yet been chosen.
pub struct Turn<'r> {
    pub rng: &'r mut ChaCha8Rng,
    pub client: u64,
    /// A number that no other request has.
    pub unique: u64,
    pub is_read: bool,
}

/// The state of an object of any kind.
#[derive(Default)]
pub struct Object {
    value: Value,
    items: VecDeque<u64>,
    sums: [i64; PARTS as usize],
    lists: [Vec<u64>; PARTS as usize],
    holder: Option<u64>,
    /// The number of messages that each client has polled.
    polled: BTreeMap<u64, usize>,
}

fn answer(f: &'static str, argument: impl Into<Value>, result: impl Into<Value>) -> Exchange {
    Exchange { f, argument: argument.into(), result: Some(result.into()) }
}

fn update(f: &'static str, argument: impl Into<Value> + Clone) -> Exchange {
    answer(f, argument.clone(), argument)
}

impl Object {
    pub fn serve(&mut self, kind: ObjectKind, turn: Turn<'_>) -> Exchange {
        use ObjectKind::*;

        match kind {
            Register | FiveValues | CasRegister | Text => self.register(kind, turn),
            Queue | Stack | PriorityQueue | Membership | Set => self.collection(kind, turn),
            Lock | FencedLock => self.lock(kind == FencedLock, &turn),
            Counter | UpDownCounter | Bank | Sequences => self.sum(kind, turn),
            Lists | Cells => self.transaction(kind == Lists, turn),
            Messages => self.messages(&turn),
        }
    }

    fn register(&mut self, kind: ObjectKind, Turn { rng, unique, is_read, .. }: Turn<'_>) -> Exchange {
        if kind == ObjectKind::Text {
            let text = self.value.as_str().unwrap_or_default().to_owned();
            let piece = format!("x{unique};");
            if is_read {
                return answer("get", (), text);
            }

            let is_put = rng.random_ratio(1, 3);
            self.value = json!(if is_put { piece.clone() } else { text + &piece });
            return update(if is_put { "put" } else { "append" }, piece);
        }
        if is_read {
            return answer("read", (), self.value.clone());
        }

        let new = if kind == ObjectKind::Register { unique } else { rng.random_range(1..=5) };
        let old = std::mem::replace(&mut self.value, new.into());
        if kind == ObjectKind::CasRegister && rng.random() {
            update("cas", json!([old, new]))
        } else {
            update("write", new)
        }
    }

    fn collection(&mut self, kind: ObjectKind, Turn { rng, unique, is_read, .. }: Turn<'_>) -> Exchange {
        let items = &mut self.items;
        let (f, item) = match (kind, is_read) {
            (ObjectKind::Queue, true) => return answer("dequeue", (), items.pop_front()),
            (ObjectKind::Stack, true) => return answer("pop", (), items.pop_back()),
            (ObjectKind::PriorityQueue, true) => {
                items.make_contiguous().sort_unstable();
                return answer("poll", (), items.pop_front());
            }
            (ObjectKind::Set, true) => return answer("read", (), json!(items)),
            (ObjectKind::Membership, _) => return self.membership(rng, is_read),
            (ObjectKind::Queue, false) => ("enqueue", unique),
            (ObjectKind::Stack, false) => ("push", unique),
            (ObjectKind::PriorityQueue, false) => ("insert", rng.random_range(0..100) << 32 | unique),
            _ => ("add", unique),
        };

        items.push_back(item);
        update(f, item)
    }

    fn membership(&mut self, rng: &mut ChaCha8Rng, is_read: bool) -> Exchange {
        let element = rng.random_range(0..PARTS);
        let was_there = self.items.contains(&element);
        if is_read {
            return answer("contains", element, was_there);
        }

        self.items.retain(|item| *item != element);
        if rng.random() {
            return answer("remove", element, was_there);
        }

        self.items.push_back(element);
        answer("add", element, !was_there)
    }

    fn lock(&mut self, has_tokens: bool, turn: &Turn<'_>) -> Exchange {
        match self.holder {
            None => {
                self.holder = Some(turn.client);
                self.value = has_tokens.then_some(turn.unique).into();
                answer("acquire", (), self.value.clone())
            }
            Some(holder) if holder == turn.client => {
                self.holder = None;
                update("release", self.value.clone())
            }
            Some(_) => Exchange { f: "acquire", argument: Value::Null, result: None },
        }
    }

    fn sum(&mut self, kind: ObjectKind, Turn { rng, is_read, .. }: Turn<'_>) -> Exchange {
        let part = rng.random_range(0..PARTS) as usize;
        let amount = rng.random_range(if kind == ObjectKind::UpDownCounter { -5..=5 } else { 1..=5 });

        match (kind, is_read) {
            (ObjectKind::Bank, true) => answer("read", (), json!(self.sums.map(|sum| sum + 10_000))),
            (ObjectKind::Bank, false) => {
                let to = (part + 1) % self.sums.len();
                self.sums[part] -= amount;
                self.sums[to] += amount;
                update("transfer", json!({ "from": part, "to": to, "amount": amount }))
            }
            (ObjectKind::Sequences, true) => {
                answer("read", json!([part]), json!({ part.to_string(): self.sums[part] }))
            }
            (ObjectKind::Sequences, false) => {
                self.sums[part] += 1;
                answer("increment", part, json!({ part.to_string(): self.sums[part] }))
            }
            (_, true) => answer("read", (), self.sums[0]),
            (_, false) => {
                self.sums[0] += amount;
                update("add", amount)
            }
        }
    }

    fn transaction(&mut self, has_lists: bool, Turn { rng, unique, is_read, .. }: Turn<'_>) -> Exchange {
        let [read, written] = [(); 2].map(|()| rng.random_range(0..PARTS) as usize);
        let found = if has_lists { json!(self.lists[read]) } else { json!(self.lists[read].last()) };

        let mut steps = [vec![json!(["r", read, null])], vec![json!(["r", read, found])]];
        if !is_read {
            self.lists[written].push(unique);
            steps
                .iter_mut()
                .for_each(|steps| steps.push(json!([if has_lists { "append" } else { "w" }, written, unique])));
        }

        let [asked, answered] = steps;
        answer("txn", asked, answered)
    }

    fn messages(&mut self, turn: &Turn<'_>) -> Exchange {
        let end = self.items.len();
        if turn.is_read {
            let next = self.polled.insert(turn.client, end).unwrap_or(0);
            let news = Vec::from_iter(self.items.iter().enumerate().skip(next));
            return answer("poll", json!([["poll"]]), json!([["poll", { "0": news }]]));
        }

        self.items.push_back(turn.unique);
        answer("send", json!([["send", 0, turn.unique]]), json!([["send", 0, [end, turn.unique]]]))
    }
}
