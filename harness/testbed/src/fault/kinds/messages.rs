//! Faults of single messages, chosen by their type. Only the messages of Maelstrom's nodes have one that is known.

use std::fmt;

use async_trait::async_trait;
use clap::ValueEnum;
use jiff::SignedDuration;
use jiff::fmt::serde::duration::friendly::compact;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::cluster::maelstrom::{ANY_TYPE, MessageEffect, MessageRule, Router};
use crate::cluster::{Cluster, ClusterState};
use crate::console::names::value_name;
use crate::fault::about::About;
use crate::fault::active::ActiveFault;
use crate::fault::definition::{Definition, Injection, MAX_DELAY, Site};
use crate::fault::recovery::Recovery;
use crate::fault::targets::{Resolved, Selector};
use crate::fault::{Evidence, FaultError, Receipt, Targets};
use crate::system::System;

/// Messages of one type that these nodes send, or get from services, are dropped, delayed or duplicated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct MessageFault {
    /// The nodes; all if absent.
    #[serde(default = "all")]
    pub targets: Targets,
    /// What happens to the messages.
    pub effect: MessageEffect,
    /// Their type, or `*` for all between nodes; if absent, a random one that these nodes have sent to others.
    #[serde(default, rename = "type", skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
    /// The number of messages after which the others pass; all are hit if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub count: Option<u64>,
    /// The delay of a late or second message; 1 s if absent.
    #[serde(default = "default_delay", serialize_with = "compact::required")]
    pub by: SignedDuration,
}

fn all() -> Targets {
    Targets::All
}

fn default_delay() -> SignedDuration {
    SignedDuration::from_secs(1)
}

impl Definition for MessageFault {
    const ABOUT: &'static About = &About {
        may_wait_in_vain: true,
        must_be_named: true,
        hits_dead_nodes: true,
        ..About::new(
            "messages",
            "Drop, delay or duplicate the messages of one type (only of Maelstrom's nodes)",
            (150, 110, 40),
        )
    };

    type Target = Targets;

    fn target(&self) -> &Targets {
        &self.targets
    }

    fn target_mut(&mut self) -> &mut Targets {
        &mut self.targets
    }

    /// Draws no duplicates, since Maelstrom makes none, and a program need not expect them.
    fn draw(targets: Targets, rng: &mut ChaCha8Rng) -> MessageFault {
        let effect = if rng.random() { MessageEffect::Drop } else { MessageEffect::Delay };
        MessageFault { targets, effect, kind: None, count: None, by: default_delay() }.redraw(rng)
    }

    /// Reads an effect, and after further colons a type and targets: `drop:gossip:n1`.
    fn parse(text: &str, rng: &mut ChaCha8Rng) -> Result<MessageFault, String> {
        let mut parts = text.splitn(3, ':');
        let effect = MessageEffect::from_str(parts.next().unwrap_or_default(), false);
        let effect = effect.map_err(|_| "expected drop, delay or duplicate, as in messages:drop:TYPE:n1")?;

        let kind = parts.next().filter(|kind| !kind.is_empty()).map(str::to_owned);
        let targets = parts.next().map_or(Ok(all()), Selector::parse)?;
        Ok(MessageFault { targets, effect, kind, count: None, by: default_delay() }.redraw(rng))
    }

    fn selection(&self) -> String {
        let targets = if self.targets == all() { String::new() } else { self.targets.to_string() };
        let parts = [value_name(&self.effect), self.kind.clone().unwrap_or_default(), targets];
        parts.join(":").trim_end_matches(':').to_owned()
    }

    fn redraw(&self, rng: &mut ChaCha8Rng) -> MessageFault {
        let count = rng.random_ratio(1, 3).then(|| rng.random_range(1..=3));
        MessageFault { count, by: SignedDuration::from_millis(50 << rng.random_range(0..7)), ..self.clone() }
    }

    fn likely_targets() -> Vec<(u32, Targets)> {
        vec![(1, Targets::All), (1, Targets::One)]
    }

    fn check(&self) -> Result<(), &'static str> {
        let is_in_range = self.by.is_positive() && self.by.unsigned_abs() <= MAX_DELAY;
        if is_in_range && self.count != Some(0) {
            Ok(())
        } else {
            Err("`count` must be above 0, and `by` above 0 and at most 60s")
        }
    }

    fn check_system(&self, system: &System) -> Result<(), String> {
        match system.is_maelstrom() {
            true => Ok(()),
            false => Err("only the messages of Maelstrom's nodes have types; use the fault `packets`".to_owned()),
        }
    }

    fn fmt_parameters(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, " {}", value_name(&self.effect))?;
        if let Some(count) = self.count {
            write!(f, " {count}")?;
        }
        if let Some(kind) = &self.kind {
            write!(f, " `{kind}`")?;
        }

        if self.effect == MessageEffect::Drop { Ok(()) } else { write!(f, " by {:#}", self.by) }
    }

    async fn inject(&self, hit: &Resolved, site: &mut Site<'_>) -> Injection {
        let Some((router, kind)) = site.cluster.observer.router.clone().zip(self.kind.clone()) else {
            return Injection::refused("these nodes have sent no message to another node yet");
        };

        let (hits, mut counted) = watch::channel(0);
        let rule = MessageRule {
            nodes: hit.nodes().to_vec(),
            kind: kind.clone(),
            effect: self.effect,
            delay: self.by.unsigned_abs(),
            limit: self.count.unwrap_or(u64::MAX),
            hits,
        };
        router.add_rule(site.id, rule);

        // It counts from the first message that it hits.
        let names = site.state.names_of(hit.nodes());
        Injection::pending(ActiveRule { router, number: site.id, names: names.clone() }, async move {
            let unused = FaultError::Inapplicable(format!("no message of type `{kind}` was sent meanwhile"));
            let hit = *counted.wait_for(|hits| *hits > 0).await.map_err(|_| unused)?;
            Ok(Receipt::new(names, Evidence::Messages { kind, hit }))
        })
    }
}

impl MessageFault {
    /// Gives it a type if it has none, so that a replay hits the same messages.
    pub(in crate::fault) fn choose_type(&mut self, router: &Router, nodes: &[usize], rng: &mut ChaCha8Rng) {
        if self.kind.is_none() {
            let drawn = router.draw_type(nodes, self.effect, rng);
            self.kind = drawn.map(|kind| if rng.random_ratio(1, 5) { ANY_TYPE.to_owned() } else { kind });
        }
    }
}

struct ActiveRule {
    router: Router,
    number: u64,
    names: Vec<String>,
}

#[async_trait]
impl ActiveFault for ActiveRule {
    async fn recover(self: Box<Self>, _: &Cluster, _: &mut ClusterState) -> Result<Recovery, FaultError> {
        let MessageRule { kind, hits, .. } = self.router.remove_rule(self.number).expect("a fault ends once");
        let hit = *hits.borrow();
        Ok(Receipt::new(self.names, Evidence::Messages { kind, hit }).into())
    }

    fn may_end_unmeasured(&self) -> bool {
        true
    }
}
