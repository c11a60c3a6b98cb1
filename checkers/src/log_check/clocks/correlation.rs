//! A first estimate of the offsets for registers whose values repeat, where single counterexamples say little.
//!
//! Operations on one key have the same value more often if they ran at the same time. So the cross-correlation of two
//! clocks has a peak at their difference (Knapp and Carter, "The generalized correlation method for estimation of time
//! delay", 1976), and the offsets are those with the highest sum over all pairs.

use grudge_checkers_linearizability::model::Datum;
use rustc_hash::FxHashMap;

use super::stale_reads::{Access, Accesses};
use super::times::Times;

/// The number of the first operations that are compared, for each clock. A longer stretch would be blurred by drift.
const SAMPLE_PER_CLOCK: usize = 150;
/// With fewer, chance has the highest peak.
const MIN_PER_CLOCK: usize = 12;
const MAX_CLOCKS: usize = 64;
/// The most operations that follow one and are compared with it.
const MAX_PARTNERS: usize = 2000;
/// The width of a peak in bins, unless the skew would then have too many or too few of them.
const BINS_PER_PEAK: i64 = 4;
const MAX_BINS: i64 = 1000;
/// The number of the clocks from which the others are placed, each by itself.
const STARTS: usize = 8;
const ROUNDS: usize = 4;

pub(super) struct Estimate {
    pub(super) offsets: Vec<i64>,
    /// About how far off they may be.
    pub(super) error: i64,
}

/// An operation with the value that it has left or found.
struct Sighting {
    key: Datum,
    time: i64,
    clock: usize,
    value: Datum,
    duration: i64,
}

/// For two clocks and each difference of their offsets, how well their values agree.
struct Correlations {
    clocks: usize,
    /// The number of the bins of the skew.
    bins: i64,
    scores: Vec<Vec<f32>>,
}

pub(super) fn estimate(accesses: &Accesses, times: &Times<'_>) -> Option<Estimate> {
    let clocks = times.clocks.len();
    let sightings = sightings(accesses, times);

    // A value stays for about two operations on its key, and the moment of each is known only to its duration.
    let neighbours = sightings.windows(2).filter(|pair| pair[0].key == pair[1].key);
    let gap = median(neighbours.map(|pair| pair[1].time - pair[0].time).collect())?;
    let peak =
        (median(sightings.iter().map(|it| it.duration).collect())? / 2).saturating_add(gap.saturating_mul(3)).max(1);
    if peak > times.skew / 2 || clocks > MAX_CLOCKS || sightings.len() < MIN_PER_CLOCK * clocks {
        return None;
    }

    let bin = (peak / BINS_PER_PEAK).max(times.skew / MAX_BINS).max(1);
    let correlations = Correlations::of(&sightings, clocks, bin, times.skew / bin);
    let placements = (0..clocks.min(STARTS)).map(|first| correlations.placement(first));
    let (_, best) = placements.max_by(|one, other| one.0.total_cmp(&other.0))?;
    Some(Estimate { offsets: best.into_iter().map(|place| place * bin).collect(), error: peak.max(bin) })
}

/// Returns the first successful operations, by key and time.
fn sightings(accesses: &Accesses, times: &Times<'_>) -> Vec<Sighting> {
    let ops = times.by_start.iter().filter(|op| times.has_clock(**op)).take(SAMPLE_PER_CLOCK * times.clocks.len());

    let mut sightings = Vec::new();
    for op in ops {
        let Some(&Access { key, written, found, has_succeeded: true, .. }) = accesses.0.get(*op as usize) else {
            continue;
        };
        let [start, end] = [times.start(*op), times.end(*op)];

        let sighting = |value| Sighting {
            key,
            time: start.time.midpoint(end.time),
            clock: start.clock,
            value,
            duration: end.time - start.time,
        };
        sightings.extend(written.into_iter().chain(found).map(sighting));
    }

    sightings.sort_by_key(|sighting| (sighting.key, sighting.time));
    sightings
}

fn median(mut numbers: Vec<i64>) -> Option<i64> {
    numbers.sort_unstable();
    numbers.get(numbers.len() / 2).copied()
}

impl Correlations {
    fn of(sightings: &[Sighting], clocks: usize, bin: i64, bins: i64) -> Correlations {
        let mut counts = vec![vec![0.0; 2 * bins as usize + 1]; clocks * clocks];

        for of_key in sightings.chunk_by(|one, other| one.key == other.key) {
            let mut shares: FxHashMap<Datum, f32> = FxHashMap::default();
            of_key.iter().for_each(|sighting| *shares.entry(sighting.value).or_default() += 1.0 / of_key.len() as f32);
            let by_chance: f32 = shares.values().map(|share| share * share).sum();

            for (at, earlier) in of_key.iter().enumerate() {
                let lags = of_key[at + 1..]
                    .iter()
                    .take(MAX_PARTNERS)
                    .map(|later| (later, (later.time - earlier.time + bin / 2) / bin));
                for (later, lag) in lags.take_while(|(_, lag)| *lag <= bins) {
                    let agreement = f32::from(earlier.value == later.value) - by_chance;
                    counts[earlier.clock * clocks + later.clock][(bins + lag) as usize] += agreement;
                    counts[later.clock * clocks + earlier.clock][(bins - lag) as usize] += agreement;
                }
            }
        }

        Correlations { clocks, bins, scores: counts.iter().map(|counts| smoothed(counts)).collect() }
    }

    /// Places the clocks one after another, the clearest first, and then each again. Returns the score with the offsets.
    fn placement(&self, first: usize) -> (f32, Vec<i64>) {
        let mut places = vec![None; self.clocks];
        places[first] = Some(0);

        for _ in 1..self.clocks {
            let open = (0..self.clocks).filter(|clock| places[*clock].is_none());
            let best = open
                .map(|clock| (self.best_place(clock, &places), clock))
                .max_by(|one, other| one.0.0.total_cmp(&other.0.0));
            if let Some(((_, place), clock)) = best {
                places[clock] = Some(place);
            }
        }

        let mut scores = vec![0.0; self.clocks];
        for clock in (0..self.clocks).cycle().take(ROUNDS * self.clocks) {
            let (score, place) = self.best_place(clock, &places);
            places[clock] = Some(place);
            scores[clock] = score;
        }
        (scores.iter().sum(), places.into_iter().flatten().collect())
    }

    /// Returns the highest score that a clock can have with those that are placed, and its place for that.
    fn best_place(&self, clock: usize, places: &[Option<i64>]) -> (f32, i64) {
        let others = places
            .iter()
            .enumerate()
            .filter_map(|(other, place)| Some((other, (*place)?)))
            .filter(|(other, _)| *other != clock);
        let least = others.clone().map(|(_, place)| place - self.bins).max().unwrap_or(0);
        let most = others.clone().map(|(_, place)| place + self.bins).min().unwrap_or(0);

        let mut sums = vec![0.0_f32; (most - least + 1) as usize];
        for (other, place) in others {
            let scores = &self.scores[clock * self.clocks + other][(self.bins + least - place) as usize..];
            sums.iter_mut().zip(scores).for_each(|(sum, score)| *sum += score);
        }
        sums.into_iter().zip(least..).max_by(|one, other| one.0.total_cmp(&other.0)).unwrap_or_default()
    }
}

/// Spreads each count over the width of a peak.
fn smoothed(counts: &[f32]) -> Vec<f32> {
    let width = BINS_PER_PEAK as usize;
    let around = |centre: usize| {
        let near = centre.saturating_sub(width)..counts.len().min(centre + width + 1);
        near.map(|at| counts[at] * (width + 1 - at.abs_diff(centre)) as f32).sum::<f32>()
    };
    (0..counts.len()).map(around).collect()
}
