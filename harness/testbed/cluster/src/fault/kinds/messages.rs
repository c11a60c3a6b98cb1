//! Faults of single messages, chosen by their type. That is known for Maelstrom's nodes and for state machines.

use std::fmt;

use async_trait::async_trait;
use clap::ValueEnum;
use grudge_console::names::value_name;
use grudge_system::{LatencyDistribution, System};
use jiff::SignedDuration;
use jiff::fmt::serde::duration::friendly::compact;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::cluster::maelstrom::{ANY_TYPE, MessageEffect, MessageRule, Router};
use crate::cluster::{Cluster, ClusterState};
use crate::fault::about::About;
use crate::fault::active::ActiveFault;
use crate::fault::definition::{Definition, Injection, MAX_DELAY, Site};
use crate::fault::recovery::Recovery;
use crate::fault::targets::{Resolved, Selector};
use crate::fault::{Evidence, FaultError, Receipt, Targets};

/// Messages of one type that these nodes send, or get from services, are dropped, delayed or duplicated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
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
    /// Set if the messages to and from Maelstrom's services pass, although they have that type.
    #[serde(default, rename = "spare-services", skip_serializing_if = "std::ops::Not::not")]
    pub spares_services: bool,
    /// The number of messages after which the others pass; all are hit if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub count: Option<u64>,
    /// The delay of a late or second message; 1 s if absent.
    #[serde(default = "default_delay", serialize_with = "compact::required")]
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub by: SignedDuration,
    /// The distribution of that delay, of which `by` is the mean; `constant` if absent.
    #[serde(default, skip_serializing_if = "LatencyDistribution::is_constant")]
    pub distribution: LatencyDistribution,
    /// The percentage of these messages that are hit, each by chance; all are if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub share: Option<u8>,
}

const NO_TYPES: &str =
    "only the messages of Maelstrom's nodes and of simulated state machines have types; use the fault `packets`";

fn all() -> Targets {
    Targets::All
}

fn default_delay() -> SignedDuration {
    SignedDuration::from_secs(1)
}

impl Definition for MessageFault {
    const ABOUT: &'static About = &About {
        simulated: Some("hit messages of"),
        may_wait_in_vain: true,
        must_be_named: true,
        hits_dead_nodes: true,
        ..About::new(
            "messages",
            "Drop, delay or duplicate the messages of one type between Maelstrom's nodes or simulated state machines",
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
        MessageFault { targets, ..MessageFault::new(effect) }.redraw(rng)
    }

    /// Reads an effect, and after further colons a type and targets: `drop:gossip:n1`.
    fn parse(text: &str, rng: &mut ChaCha8Rng) -> Result<MessageFault, String> {
        let mut parts = text.splitn(3, ':');
        let effect = MessageEffect::from_str(parts.next().unwrap_or_default(), false);
        let effect = effect.map_err(|_| "expected drop, delay or duplicate, as in messages:drop:TYPE:n1")?;

        let kind = parts.next().filter(|kind| !kind.is_empty()).map(str::to_owned);
        let targets = parts.next().map_or(Ok(all()), Selector::parse)?;
        Ok(MessageFault { targets, kind, ..MessageFault::new(effect) }.redraw(rng))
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
        if self.share.is_some_and(|percent| !(1..=100).contains(&percent)) {
            return Err("`share` is a percentage from 1 to 100");
        }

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
            false => Err(NO_TYPES.to_owned()),
        }
    }

    fn fmt_parameters(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, " {}", value_name(&self.effect))?;
        if let Some(count) = self.count {
            write!(f, " {count}")?;
        }
        if let Some(percent) = self.share {
            write!(f, " {percent}% of")?;
        }
        if let Some(kind) = &self.kind {
            write!(f, " `{kind}`")?;
        }

        match self.effect {
            MessageEffect::Drop => Ok(()),
            _ if self.distribution.is_constant() => write!(f, " by {:#}", self.by),
            _ => write!(f, " by {:#} on average", self.by),
        }
    }

    async fn inject(&self, hit: &Resolved, site: &mut Site<'_>) -> Injection {
        let Some(router) = site.cluster.observer.router.clone().filter(|_| self.kind.is_some()) else {
            return Injection::refused("these nodes have sent no message to another node yet");
        };

        let rule = self.rule(hit);
        let names = site.state.names_of(hit.nodes());
        let first_hit = rule.first_hit(names.clone());

        router.add_rule(site.id, Box::new(rule.clone()));
        Injection::pending(ActiveRule { router, number: site.id, rule, names }, first_hit)
    }
}

impl MessageRule {
    /// Returns the receipt of the first message that it hits. That fails if the rule and its clones are dropped before.
    pub fn first_hit(&self, names: Vec<String>) -> impl Future<Output = Result<Receipt, FaultError>> + use<> {
        let kind = self.kind.clone();
        let mut hits = self.hits.subscribe();

        async move {
            let unused = FaultError::Inapplicable(format!("no message of type `{kind}` was sent meanwhile"));
            let hit = *hits.wait_for(|hits| *hits > 0).await.map_err(|_| unused)?;
            Ok(Receipt::new(names, Evidence::Messages { kind, hit }))
        }
    }

    /// Returns the receipt of all that it has hit.
    pub fn into_receipt(self, names: Vec<String>) -> Receipt {
        let hit = *self.hits.borrow();
        Receipt::new(names, Evidence::Messages { kind: self.kind, hit })
    }
}

impl MessageFault {
    /// Creates a fault of all nodes that hits every message of a random type.
    pub fn new(effect: MessageEffect) -> MessageFault {
        MessageFault {
            targets: all(),
            effect,
            kind: None,
            spares_services: false,
            count: None,
            by: default_delay(),
            distribution: LatencyDistribution::Constant,
            share: None,
        }
    }

    /// Returns its rule for these targets. Without a type, that hits all messages between nodes.
    pub fn rule(&self, hit: &Resolved) -> MessageRule {
        MessageRule {
            nodes: hit.nodes().to_vec(),
            kind: self.kind.clone().unwrap_or_else(|| ANY_TYPE.to_owned()),
            spares_services: self.spares_services || self.kind.as_deref().is_none_or(|kind| kind == ANY_TYPE),
            effect: self.effect,
            delay: self.by.unsigned_abs(),
            distribution: self.distribution,
            share: self.share,
            limit: self.count.unwrap_or(u64::MAX),
            hits: watch::Sender::new(0),
        }
    }

    /// Gives it a type if it has none, so that a replay hits the same messages.
    pub(in crate::fault) fn choose_type(&mut self, router: &Router, nodes: &[usize], rng: &mut ChaCha8Rng) {
        if self.kind.is_none() {
            // Maelstrom's services lose nothing, so a program need not expect more than a delay of them.
            self.spares_services |= self.effect != MessageEffect::Delay;

            let drawn = router.draw_type(nodes, self.spares_services, rng);
            self.kind = drawn.map(|kind| if rng.random_ratio(1, 5) { ANY_TYPE.to_owned() } else { kind });
        }
    }
}

struct ActiveRule {
    router: Router,
    number: u64,
    /// It shares the count of its hits with the clone in the router.
    rule: MessageRule,
    names: Vec<String>,
}

#[async_trait]
impl ActiveFault for ActiveRule {
    async fn recover(self: Box<Self>, _: &Cluster, _: &mut ClusterState) -> Result<Recovery, FaultError> {
        self.router.remove_rule(self.number);
        Ok(self.rule.into_receipt(self.names).into())
    }

    fn may_end_unmeasured(&self) -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use grudge_router::Rule;
    use rand::SeedableRng;

    use super::*;

    fn rule(keys: &str) -> MessageRule {
        let fault: MessageFault = toml::from_str(&format!("effect = 'delay'\n{keys}")).expect("a fault");
        fault.rule(&Resolved::Nodes(vec![0]))
    }

    /// Returns whether a fault hits a `write` of the first node to a peer, and one to a service.
    fn hits_of(keys: &str) -> [bool; 2] {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        [true, false].map(|is_between_nodes| rule(keys).apply(0, "write", is_between_nodes, &mut rng).is_some())
    }

    #[test]
    fn a_share_of_the_messages_gets_delays_with_the_given_mean() {
        let rule = rule("share = 20\nby = '100ms'\ndistribution = 'exponential'");
        let mut rng = ChaCha8Rng::seed_from_u64(1);

        let hits = (0..10_000).filter_map(|_| rule.apply(0, "write", true, &mut rng));
        let delays: Vec<u128> = hits.map(|hit| hit.delay.as_millis()).collect();
        let mean = delays.iter().sum::<u128>() / delays.len() as u128;

        assert!((1_800..2_200).contains(&delays.len()) && (90..110).contains(&mean), "{} of {mean} ms", delays.len());
        assert!(delays.iter().any(|delay| *delay > 400));
    }

    #[test]
    fn services_are_hit_only_by_a_named_type_that_does_not_spare_them() {
        assert_eq!(hits_of("type = 'write'"), [true, true]);
        assert_eq!(hits_of("type = 'write'\nspare-services = true"), [true, false]);
        assert_eq!(hits_of("type = '*'"), [true, false]);
    }
}
