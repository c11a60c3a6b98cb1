//! Crashes a node at every call on its files in turn, and keeps the account of that.
//!
//! A search of programs has time for only a few hundred faults, so it cannot leave to chance that each call gets one.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use grudge_linux::disk::{FileCall, FileEvent, FilePattern, Moment};
use grudge_testbed::fault::FaultKind;
use grudge_testbed::nemesis::Schedule;
use grudge_testbed::nemesis::episodes::cues::Occasion;
use grudge_testbed::nemesis::episodes::{CrashPoint, Victim, WayToCall};
use serde::Serialize;

use super::drawn_test::DrawnTest;
use super::occasions::SeenCall;
use crate::campaign::suite::shard::Shard;

/// A call must have been seen so often. One on a file with a random name never comes again.
const MIN_SIGHTINGS: u32 = 2;
/// The most calls that have crash points, and the most that wait for their second sighting.
const MAX_CALLS: usize = 500;
/// A crash point is put off once so many runs have waited for it in vain.
const MAX_MISSES: u32 = 3;
/// The longest interval between two calls that is reckoned with.
const MAX_INTERVAL: Duration = Duration::from_secs(15);

/// The number of runs that have set out for each crash point, by its description.
pub(super) type Attempts = BTreeMap<String, u32>;

/// The crash points of a search.
pub(super) struct CrashTour {
    /// The kinds of crashes that the search has.
    kinds: Vec<FaultKind>,
    /// Set if one node can decide a quorum.
    has_quorums: bool,
    shard: Shard,
    /// The attempts of earlier searches. This one begins with what they have left.
    earlier: Attempts,
    seen_once: Vec<(FileCall, String)>,
    calls: Vec<KnownCall>,
    stations: Vec<Station>,
}

/// A call, with the circumstances in which it was seen.
struct KnownCall {
    seen: SeenCall,
    settings: DrawnTest,
    /// The runs that have waited for it in vain since it last came.
    misses: u32,
}

/// A crash point with its account.
struct Station {
    point: CrashPoint,
    /// The index of its call.
    call: usize,
    /// Set if it is the task of another shard, which may not have seen its call.
    is_foreign: bool,
    earlier_attempts: u32,
    /// The tests that were drawn for it, and those of them that have ended with and without its crash.
    attempts: u32,
    crashes: u32,
    misses: u32,
}

/// The index of a crash point in its tour.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct StationId(usize);

/// The steps of a script that are meant for a crash point.
pub(super) struct Visit {
    pub(super) station: StationId,
    pub(super) steps: Range<usize>,
}

/// The crash points, as the report has them.
#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct CrashPointReport {
    pub(super) calls: usize,
    /// Those whose faults were all in force in a run that was checked.
    pub(super) tried: Vec<String>,
    /// Those that runs have set out for in vain.
    pub(super) missed: Vec<String>,
    /// Those that have not had their turn.
    pub(super) left: Vec<String>,
}

impl CrashTour {
    pub(super) fn new(kinds: Vec<FaultKind>, has_quorums: bool, shard: Shard, earlier: Attempts) -> CrashTour {
        CrashTour { kinds, has_quorums, shard, earlier, seen_once: Vec::new(), calls: Vec::new(), stations: Vec::new() }
    }

    /// Notes a call of a run with these settings.
    pub(super) fn learn(&mut self, seen: SeenCall, settings: &DrawnTest) {
        let is_same = |known: &&mut KnownCall| known.seen.call == seen.call && known.seen.file == seen.file;
        if let Some(known) = self.calls.iter_mut().find(is_same) {
            let is_easier = seen.occasion == Occasion::Calm && known.seen.occasion != Occasion::Calm;
            if is_easier || known.misses > 0 && seen.interval < known.seen.interval {
                *known = KnownCall { seen, settings: settings.clone(), misses: 0 };
            }
            return;
        }

        let name = (seen.call, seen.file.clone());
        if seen.count < MIN_SIGHTINGS && !self.seen_once.contains(&name) {
            self.seen_once.insert(0, name);
            self.seen_once.truncate(MAX_CALLS);
        } else if let Ok(file) = FilePattern::try_from(seen.file.clone())
            && self.calls.len() < MAX_CALLS
        {
            self.add_stations(seen.call, &file);
            self.calls.push(KnownCall { seen, settings: settings.clone(), misses: 0 });
        }
    }

    fn add_stations(&mut self, call: FileCall, file: &FilePattern) {
        let quorums: &[bool] = if self.has_quorums { &[true, false] } else { &[false] };
        let mut number = crc32fast::hash(format!("{call:?} {file}").as_bytes()) as usize;

        for &decides_quorum in quorums {
            for moment in [Moment::After, Moment::Before] {
                for &kind in &self.kinds {
                    let point =
                        CrashPoint { event: FileEvent { moment, call, file: file.clone() }, kind, decides_quorum };
                    number += 1;

                    self.stations.push(Station {
                        call: self.calls.len(),
                        is_foreign: !self.shard.has(number),
                        earlier_attempts: self.earlier.get(&point.to_string()).copied().unwrap_or_default(),
                        attempts: 0,
                        crashes: 0,
                        misses: 0,
                        point,
                    });
                }
            }
        }
    }

    /// Returns true if a crash point of this shard still waits for its first crash.
    pub(super) fn has_open_points(&self) -> bool {
        self.stations.iter().any(Station::is_open)
    }

    /// Returns the settings of the next test, and the crash points that these lead to, the most urgent first.
    pub(super) fn next_leg(&self) -> Option<(DrawnTest, Vec<StationId>)> {
        let takes_all = !self.has_open_points();
        let mut due: Vec<usize> =
            (0..self.stations.len()).filter(|it| takes_all || self.stations[*it].is_open()).collect();
        due.sort_by_key(|index| self.rank(&self.stations[*index]));

        let settings_of = |index: &usize| &self.calls[self.stations[*index].call].settings;
        let settings = settings_of(due.first()?);
        due.retain(|index| settings_of(index) == settings);
        Some((settings.clone(), due.into_iter().map(StationId).collect()))
    }

    /// Returns a key by which the most urgent crash point comes first.
    fn rank(&self, station: &Station) -> impl Ord + use<> {
        let CrashPoint { event, decides_quorum, .. } = &station.point;
        let turns =
            station.earlier_attempts.saturating_add(station.attempts + self.calls[station.call].misses / MAX_MISSES);

        // Crashes at random times mostly come between writes, and seldom between the steps that replace a file.
        let is_common = matches!(event.call, FileCall::Write | FileCall::Fsync);

        // A crash that decides the quorum shows nearly all that one alone does. The moment before a call is much like that
        // after the last one.
        (turns, !decides_quorum, event.moment == Moment::Before, is_common)
    }

    /// Returns a crash point with the way to its call. Its attempts take turns in how they choose the node.
    pub(super) fn way_to(&self, StationId(index): StationId) -> (&CrashPoint, WayToCall) {
        let station = &self.stations[index];
        let SeenCall { occasion, interval, .. } = self.calls[station.call].seen;

        let is_even = station.earlier_attempts.saturating_add(station.attempts).is_multiple_of(2);
        let victim = if is_even { Victim::Chosen } else { Victim::FirstToCall };
        (&station.point, WayToCall { occasion, interval: interval.min(MAX_INTERVAL), victim })
    }

    /// Notes that a test has been drawn for a crash point.
    pub(super) fn set_out(&mut self, StationId(index): StationId) {
        self.stations[index].attempts += 1;
    }

    /// Notes what has become of a visit. There is no schedule if its run was not checked.
    pub(super) fn conclude(&mut self, visit: Visit, schedule: Option<&Schedule>) {
        let faults = schedule.and_then(|schedule| schedule.faults.get(visit.steps));
        let has_crashed = faults.is_some_and(|faults| faults.iter().all(|fault| fault.done.is_some()));

        let station = &mut self.stations[visit.station.0];
        let call = &mut self.calls[station.call];
        if has_crashed {
            station.crashes += 1;
            call.misses = 0;
        } else {
            station.misses += 1;
            call.misses += 1;
        }
    }

    /// Returns the attempts of all searches that have ended.
    pub(super) fn attempts(&self) -> Attempts {
        let ended = |it: &Station| (it.point.to_string(), it.earlier_attempts.saturating_add(it.crashes + it.misses));
        self.stations.iter().map(ended).filter(|(_, attempts)| *attempts > 0).collect()
    }

    /// Returns none if there is no crash point.
    pub(super) fn report(&self) -> Option<CrashPointReport> {
        let named = |is_meant: fn(&&Station) -> bool| {
            self.stations.iter().filter(is_meant).map(|it| it.point.to_string()).collect()
        };

        (!self.stations.is_empty()).then(|| CrashPointReport {
            calls: self.calls.len(),
            tried: named(|it| it.crashes > 0),
            missed: named(|it| it.crashes == 0 && it.misses > 0),
            left: named(|it| it.crashes == 0 && it.misses == 0),
        })
    }
}

impl Station {
    /// Returns true if it waits for its first crash, and no test is under way for it.
    fn is_open(&self) -> bool {
        !self.is_foreign && self.attempts == self.misses && self.misses < MAX_MISSES
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::example_test;

    fn show_rename(tour: &mut CrashTour, count: u32) {
        let file = "data/dump".to_owned();
        let seen = SeenCall { call: FileCall::Rename, file, occasion: Occasion::Calm, count, interval: MAX_INTERVAL };
        tour.learn(seen, &DrawnTest::of(&example_test()));
    }

    /// Returns a tour of the eight crash points of one call.
    fn tour(shard: &str, earlier: Attempts) -> CrashTour {
        let mut tour = CrashTour::new(FaultKind::CRASHES.into(), true, shard.parse().expect("a shard"), earlier);
        show_rename(&mut tour, MIN_SIGHTINGS);
        tour
    }

    /// Visits the most urgent crash point, and returns its description.
    fn visit(tour: &mut CrashTour, crashes: bool) -> String {
        let done = if crashes { "done.kill.nodes = ['n1']" } else { "" };
        let text = format!("[[fault]]\nstart = 1.0\nwhen.after = 'rename'\ndrawn.kill = 'here'\n{done}");

        let station = tour.next_leg().expect("there are crash points").1[0];
        tour.set_out(station);
        tour.conclude(Visit { station, steps: 0..1 }, Some(&toml::from_str(&text).expect("a schedule")));
        tour.way_to(station).0.to_string()
    }

    fn first_lap(tour: &mut CrashTour, crashes: bool) -> Vec<String> {
        std::iter::from_fn(|| tour.has_open_points().then(|| visit(tour, crashes))).collect()
    }

    #[test]
    fn the_first_lap_has_each_crash_point_once() {
        let mut tour = tour("1/1", Attempts::new());
        assert_eq!(first_lap(&mut tour, true).len(), 8);
        assert_eq!(tour.report().map(|report| report.tried.len()), Some(8));
    }

    #[test]
    fn a_call_that_never_comes_is_put_off_and_does_not_count_as_tried() {
        let mut tour = tour("1/1", Attempts::new());
        assert_eq!(first_lap(&mut tour, false).len(), 24);
        assert_eq!(tour.report().map(|report| (report.tried.len(), report.missed.len())), Some((0, 8)));
    }

    #[test]
    fn a_call_has_crash_points_from_its_second_sighting_on() {
        let mut tour = CrashTour::new(vec![FaultKind::Kill], false, Shard::WHOLE, Attempts::new());
        show_rename(&mut tour, 1);
        assert!(!tour.has_open_points());

        show_rename(&mut tour, 1);
        assert!(tour.has_open_points());
    }

    #[test]
    fn two_shards_take_a_half_each() {
        let [one, other] = ["1/2", "2/2"].map(|shard| first_lap(&mut tour(shard, Attempts::new()), true));
        assert!(
            one.len() == 4 && other.len() == 4 && one.iter().all(|point| !other.contains(point)),
            "{one:?} {other:?}"
        );
    }

    #[test]
    fn what_an_earlier_search_has_tried_comes_last() {
        let mut earlier = tour("1/1", Attempts::new());
        let tried = visit(&mut earlier, true);
        assert_eq!(first_lap(&mut tour("1/1", earlier.attempts()), true).last(), Some(&tried));
    }
}
