//! A group whose members know each other's health, behind the API of the built-in membership. The news of a death, a
//! restart, a join or a leave is a write.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use grudge_workloads::client::rest::{RestApi, RestResponse};
use grudge_workloads::client::{ClientSession, Effect, Protocol, RequestError};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::lie::{Liar, Lie};
use super::replicas::{Refused, Replicas, State, ask};
use super::run::{self, Client, KILL, KILLED_NODE, NODES, Place, RunResult, name};

pub async fn run(workload: &str, liar: Liar, seed: u64) -> RunResult {
    let has_kill = workload == "members";
    let events = [(KILL.start, "dead"), (KILL.end, "alive")].into_iter().filter(|_| has_kill);
    let news = events.map(|(time, health)| (Instant::now() + time, News { node: KILLED_NODE, health }));

    let replicas = Replicas::new(Healths(["alive"; NODES]), liar.at_every_chance());
    let group = Arc::new(Mutex::new(Group { replicas, coming: news.collect(), is_down: false }));

    let workload = run::workload(workload, &[Protocol::Members], seed);
    let operations = workload.connect.rest().expect("its requests are plain HTTP");
    let connect =
        |node| Client { session: Session { group: Arc::clone(&group), node }, operations: Box::new(operations) };
    run::run(workload, if has_kill { run::kill_events() } else { Vec::new() }, &connect).await
}

#[derive(Clone)]
struct Healths([&'static str; NODES]);

#[derive(Clone)]
struct News {
    node: usize,
    health: &'static str,
}

impl State for Healths {
    type Write = News;

    fn apply(&mut self, news: &News) {
        self.0[news.node] = news.health;
    }
}

struct Group {
    replicas: Replicas<Healths>,
    /// The news of the kill, with its times.
    coming: Vec<(Instant, News)>,
    is_down: bool,
}

impl Group {
    fn answer(&mut self, node: usize, target: &str) -> Result<RestResponse, RequestError> {
        self.replicas.tick();
        for (_, news) in self.coming.extract_if(.., |(time, _)| *time <= Instant::now()) {
            self.is_down = news.health == "dead";

            // Nobody has asked for this write, so nobody hears a refusal.
            match self.replicas.liar.has_begun(Lie::Refuse) {
                true => self.replicas.apply(news),
                false => drop(self.replicas.write(news)),
            }
        }

        let health = match target {
            _ if self.is_down && node == KILLED_NODE => return Err(RequestError::NotSent),
            "/members" => return Ok((200, self.members(node).to_string().into())),
            "/join" => "alive",
            _ => "left",
        };
        Ok(self
            .replicas
            .write(News { node, health })
            .map_or_else(|Refused| (503, "busy".into()), |()| (200, Vec::new())))
    }

    fn members(&mut self, node: usize) -> Value {
        let Healths(healths) = self.replicas.view(node).clone();
        if healths[node] == "left" {
            return json!({ name(node): "left" });
        }

        let invented = self.replicas.liar.tells(Lie::Invent).then_some("alive");
        healths.into_iter().chain(invented).enumerate().map(|(node, health)| (name(node), health)).collect()
    }
}

struct Session {
    group: Arc<Mutex<Group>>,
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

#[async_trait]
impl RestApi for Session {
    async fn call(&mut self, _: Effect, _: &str, target: &str, _: String) -> Result<RestResponse, RequestError> {
        let node = self.node;
        ask(&self.group, |group| group.answer(node, target)).await
    }
}
