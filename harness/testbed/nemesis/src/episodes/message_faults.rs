//! The episode in which the messages of one type are lost, late or repeated.
//!
//! A fault of packets hits all messages of a link alike, so a reply seldom outlives the election that it belongs to while
//! the next one goes on. Other faults take place meanwhile, since most types are sent only after one.

use std::fmt;
use std::time::Duration;

use grudge_cluster::cluster::maelstrom::MessageEffect;
use grudge_cluster::fault::MessageFault;
use jiff::SignedDuration;
use rand::RngExt;

use super::cues::Occasion;
use super::patterns;
use super::sketch::Sketch;

/// The longest delay of a message.
const MAX_DELAY: Duration = Duration::from_secs(10);

/// A type of messages, and what happens to them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MessagePoint {
    pub kind: String,
    pub effect: MessageEffect,
}

/// Draws the fault of the messages as the first step, and faults that lead to the occasion on which they are sent.
pub(super) fn draw(sketch: &mut Sketch<'_>, point: &MessagePoint, occasion: Occasion) {
    // A cluster that gets none of some messages may do nothing at all, so half of the faults hit only the first few.
    let count = sketch.chance(50).then(|| sketch.rng.random_range(1..=4));
    let by = SignedDuration::try_from(sketch.elections(20, 500).min(MAX_DELAY)).unwrap_or_default();

    let MessagePoint { kind, effect } = point.clone();
    let fault = MessageFault { kind: Some(kind), spares_services: true, count, by, ..MessageFault::new(effect) };
    patterns::during(sketch, fault.into(), |sketch| patterns::draw_for(sketch, occasion));

    // The messages of a node that comes back are sent only after the last fault.
    let last = sketch.steps.last().and_then(|step| step.hold).unwrap_or_default();
    sketch.end_with_last_step(0, last + sketch.recovery());
}

impl fmt::Display for MessagePoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let fate = match self.effect {
            MessageEffect::Drop => "lost",
            MessageEffect::Delay => "late",
            MessageEffect::Duplicate => "repeated",
        };
        write!(f, "`{}` is {fate}", self.kind)
    }
}
