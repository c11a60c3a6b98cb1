//! Variations of an episode that has shown something new.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::sketch::Sketch;
use super::{Palette, patterns};
use crate::fault::Targets;
use crate::fault::targets::Selector;
use crate::nemesis::{Step, Trigger};

/// The most steps of an episode. A longer one is cut before it grows again.
const MAX_STEPS: usize = 8;

/// Draws one or two changes of an episode, which must not be empty.
pub(super) fn draw(palette: Palette<'_>, episode: &[Step], rng: &mut ChaCha8Rng) -> Vec<Step> {
    let mut sketch = Sketch::new(palette, rng);
    let opening = Trigger::Calm(sketch.time(sketch.recovery(), 80, 200));
    sketch.steps = episode[..episode.len().min(MAX_STEPS - 2)].to_vec();

    for _ in 0..sketch.rng.random_range(1..=2) {
        let index = sketch.rng.random_range(0..sketch.steps.len());
        match sketch.rng.random_range(0..6) {
            0 => sketch.steps[index].hold = Some(sketch.hold()),
            1 => change_kind(&mut sketch, index),
            2 => insert_after(&mut sketch, index),
            3 => {
                sketch.steps.truncate(index + 1);
                patterns::follow_up(&mut sketch);
            }
            _ => patterns::follow_up(&mut sketch),
        }
    }

    // The times of another run mean nothing in this one.
    for index in 0..sketch.steps.len() {
        match sketch.steps[index].when {
            _ if index == 0 && sketch.steps[0].within.is_none() => sketch.steps[0].when = opening.clone(),
            Trigger::At(_) => sketch.steps[index].when = Trigger::Previous(sketch.elections(5, 200)),
            _ => {}
        }
    }
    sketch.into_steps()
}

/// Replaces a fault by an outage of the same nodes.
fn change_kind(sketch: &mut Sketch<'_>, index: usize) {
    let targets = Targets::parse(&sketch.steps[index].fault.targets()).ok();
    sketch.steps[index].fault = match targets.filter(|targets| targets.role().is_none()) {
        Some(targets) => sketch.outage(&targets),
        None => sketch.any_fault(),
    };
}

fn insert_after(sketch: &mut Sketch<'_>, index: usize) {
    let later = sketch.steps.split_off(index + 1);
    patterns::follow_up(sketch);
    sketch.steps.extend(later);
}
