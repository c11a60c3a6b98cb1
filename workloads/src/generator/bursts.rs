//! Load that comes and goes. In a quiet phase a system flushes, compacts and lets connections and leases run out.

use std::time::Duration;

use grudge_checkers::history::Event;

use super::{Generator, Length, Next, Worker};

/// The lengths of a phase with operations and of one without, which take turns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rhythm {
    /// The time in which operations begin.
    pub burst: Duration,
    /// The time in which none does.
    pub lull: Duration,
}

/// Holds operations back during each lull.
pub struct Bursts<G> {
    rhythm: Rhythm,
    /// The time after which there are no more lulls, so that workers can wind down.
    length: Length,
    start: Option<Duration>,
    inner: G,
}

impl<G> Bursts<G> {
    /// Gives `inner` a rhythm for `length`, counted from the first request.
    pub fn new(rhythm: Rhythm, length: Duration, inner: G) -> Self {
        Bursts::of(rhythm, length.into(), inner)
    }

    /// Does the same with a length that may grow.
    pub(crate) fn of(rhythm: Rhythm, length: Length, inner: G) -> Self {
        Bursts { rhythm, length, start: None, inner }
    }
}

impl<T, G: Generator<T>> Generator<T> for Bursts<G> {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<T> {
        let start = *self.start.get_or_insert(now);
        let period = self.rhythm.burst + self.rhythm.lull;
        let phase = Duration::from_nanos(((now - start).as_nanos() % period.as_nanos().max(1)) as u64);

        let end = start + self.length.get();
        if now < end && phase >= self.rhythm.burst {
            return Next::At(end.min(now + period - phase));
        }
        self.inner.next(now, worker)
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        self.inner.update(now, worker, event);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::generator::Draw;

    #[test]
    fn a_lull_lasts_until_the_next_burst_or_the_end() {
        let second = Duration::from_secs;
        let mut bursts = Bursts::new(Rhythm { burst: second(1), lull: second(3) }, second(6), Draw(|_| ()));

        let answers = [10, 11, 14, 15, 16].map(|now| bursts.next(second(now), Worker(0)));
        assert_eq!(answers, [Next::Op(()), Next::At(second(14)), Next::Op(()), Next::At(second(16)), Next::Op(())]);
    }
}
