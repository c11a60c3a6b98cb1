//! Intentions: the rules that say which service may connect to which.

use std::collections::BTreeMap;

use grudge_nodes_core::replica::replicated_log::Index;
use serde::{Deserialize, Serialize};

/// The name that stands for every service.
pub(super) const WILDCARD: &str = "*";

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct ServicePair {
    pub source: String,
    pub destination: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Action {
    Allow,
    Deny,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Intention {
    /// Only one that was created through the older API, which names intentions by their ids, has an id.
    pub id: Option<String>,
    pub action: Action,
    pub description: String,
    pub meta: BTreeMap<String, String>,
    pub created: Index,
    pub modified: Index,
}

#[derive(Serialize, Deserialize)]
pub(super) enum IntentionChange {
    /// Creates an intention, or replaces that of the pair.
    Set(ServicePair, Intention),
    /// Creates an intention for a pair that has none.
    Create(ServicePair, Intention),
    /// Replaces the intention with the same id, whose pair may change.
    Update(ServicePair, Intention),
    Delete(ServicePair),
    DeleteById(String),
}

pub(super) enum IntentionRefusal {
    Duplicate,
    UnknownId,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Intentions {
    pub all: BTreeMap<ServicePair, Intention>,
}

impl ServicePair {
    /// Returns Consul's number for the rank of a rule. An exact destination counts for more than an exact source.
    pub fn precedence(&self) -> u8 {
        let of_destination = if self.destination == WILDCARD { 5 } else { 8 };
        of_destination + u8::from(self.source != WILDCARD)
    }
}

impl Intentions {
    /// Returns the intention that decides about a connection: the one of the highest precedence that covers it.
    pub fn deciding(&self, connection: &ServicePair) -> Option<(&ServicePair, &Intention)> {
        let find = |source: &str, destination: &str| {
            self.all.get_key_value(&ServicePair { source: source.to_owned(), destination: destination.to_owned() })
        };

        let to = |destination| find(&connection.source, destination).or_else(|| find(WILDCARD, destination));
        to(&connection.destination).or_else(|| to(WILDCARD))
    }

    pub fn with_id(&self, id: &str) -> Option<(&ServicePair, &Intention)> {
        self.all.iter().find(|(_, intention)| intention.id.as_deref() == Some(id))
    }

    fn pair_of(&self, id: Option<&str>) -> Result<ServicePair, IntentionRefusal> {
        let (pair, _) = id.and_then(|id| self.with_id(id)).ok_or(IntentionRefusal::UnknownId)?;
        Ok(pair.clone())
    }

    /// Stores an intention in the place of the one of the pair `replaced`, whose id and age it takes over.
    fn store(&mut self, index: Index, replaced: &ServicePair, pair: ServicePair, new: Intention) {
        let old = self.all.remove(replaced);
        let created = old.as_ref().map_or(index, |old| old.created);
        let id = old.and_then(|old| old.id).or(new.id);

        self.all.insert(pair, Intention { id, created, modified: index, ..new });
    }

    pub fn change(&mut self, index: Index, change: IntentionChange) -> Result<(), IntentionRefusal> {
        match change {
            IntentionChange::Create(pair, _) if self.all.contains_key(&pair) => {
                return Err(IntentionRefusal::Duplicate);
            }
            IntentionChange::Create(pair, new) | IntentionChange::Set(pair, new) => {
                self.store(index, &pair, pair.clone(), new);
            }

            IntentionChange::Update(pair, new) => {
                let replaced = self.pair_of(new.id.as_deref())?;
                if replaced != pair && self.all.contains_key(&pair) {
                    return Err(IntentionRefusal::Duplicate);
                }
                self.store(index, &replaced, pair, new);
            }

            IntentionChange::Delete(pair) => {
                self.all.remove(&pair);
            }
            IntentionChange::DeleteById(id) => {
                let pair = self.pair_of(Some(&id))?;
                self.all.remove(&pair);
            }
        }

        Ok(())
    }
}
