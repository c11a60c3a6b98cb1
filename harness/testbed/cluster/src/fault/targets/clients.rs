//! Clients as targets.

use std::fmt;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use super::{ClientCandidates, ClusterView, Resolved, Selector, without_one, word};

/// The clients that a fault hits. All but numbered ones are picked among clients that run without a
/// fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum ClientTargets {
    /// A random client.
    One,
    /// All clients.
    All,
    /// The client that most recently acquired a lock and has not used it. If there is none for 500 ms, the most recent
    /// that has not started to release it; this one is waited for up to 2 s.
    Holder,
    /// Exactly these clients, numbered from 0.
    Numbers(Vec<usize>),
}

impl Selector for ClientTargets {
    fn leader() -> ClientTargets {
        ClientTargets::Holder
    }

    fn at_trigger() -> Option<ClientTargets> {
        None
    }

    fn likely() -> Vec<(u32, ClientTargets)> {
        vec![(2, ClientTargets::Holder), (2, ClientTargets::One), (1, ClientTargets::All)]
    }

    fn parse(text: &str) -> Result<ClientTargets, String> {
        word(text)
    }

    fn needs_leader(&self) -> bool {
        false
    }

    fn needs_lock_holder(&self) -> bool {
        *self == ClientTargets::Holder
    }

    fn is_at_trigger(&self) -> bool {
        false
    }

    fn set_trigger_node(&mut self, _: &str) {}

    fn node_names(&self) -> Vec<&str> {
        Vec::new()
    }

    fn rename_nodes(&mut self, _: &dyn Fn(&str) -> String) {}

    fn client_numbers(&self) -> &[usize] {
        match self {
            ClientTargets::Numbers(numbers) => numbers,
            _ => &[],
        }
    }

    fn simpler(&self) -> Vec<ClientTargets> {
        let ClientTargets::Numbers(numbers) = self else { return Vec::new() };

        let roles = [ClientTargets::Holder, ClientTargets::All];
        roles.into_iter().chain(without_one(numbers).map(ClientTargets::Numbers)).collect()
    }

    fn resolve(&self, view: &ClusterView<'_>, rng: &mut ChaCha8Rng) -> Result<Resolved, String> {
        let ClientCandidates { free, holder } = &view.clients;
        if free.is_empty() {
            return Err("no client is running at the moment".to_owned());
        }

        let mut chosen = match self {
            ClientTargets::One => vec![free[rng.random_range(0..free.len())]],
            ClientTargets::All => free.clone(),
            ClientTargets::Holder => vec![holder.ok_or("no client holds a lock at the moment")?],
            ClientTargets::Numbers(numbers) => numbers.clone(),
        };

        chosen.sort_unstable();
        chosen.dedup();

        match chosen.iter().find(|client| !free.contains(client)) {
            Some(other) => Err(format!("client {other} is not running at the moment, or has another fault")),
            None => Ok(Resolved::Clients(chosen)),
        }
    }

    fn exactly(resolved: &Resolved, _: &[String]) -> ClientTargets {
        ClientTargets::Numbers(resolved.clients().to_vec())
    }
}

impl fmt::Display for ClientTargets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ClientTargets::One => f.write_str("one"),
            ClientTargets::All => f.write_str("all"),
            ClientTargets::Holder => f.write_str("holder"),
            ClientTargets::Numbers(numbers) => {
                f.write_str(&numbers.iter().map(ToString::to_string).collect::<Vec<_>>().join("+"))
            }
        }
    }
}
