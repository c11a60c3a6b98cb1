//! Tries every [point](super::tour_point) in turn, and keeps the account of that.
//!
//! A search of programs has time for only a few hundred faults, so it cannot leave to chance that each call on files and
//! each type of messages gets one.
//!
//! Every second test is for crash points until each was tried or put off, and every eighth after that. These tests have
//! at least 70 operations a second unless the user gives a rate. Half use the workload `set` if the search has it,
//! since no later write hides a loss there.
//!
//! Names of files count as one if they differ only in a number or a UUID. So do random names that begin with `tmp` or
//! `.tmp`, and most like `state.XXXXXX`.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use grudge_linux::disk::FileCall;
use grudge_testbed::nemesis::episodes::cues::Occasion;
use grudge_testbed::nemesis::episodes::{Accident, CrashPoint, Manner, Palette, Route, WayToCall};
use grudge_testbed::nemesis::{Schedule, Step};
use grudge_testbed::spec::TestSpec;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use super::drawn_test::DrawnTest;
use super::occasions::Sighting;
use super::tour_point::{Place, Purpose, TourFaults, TourPoint};
use crate::suite::shard::Shard;

/// The most places that have points, and the most that wait for their second sighting.
const MAX_PLACES: usize = 500;
/// A point is put off once so many runs have waited for it in vain.
const MAX_MISSES: u32 = 3;
/// The longest interval between two calls that is reckoned with.
const MAX_INTERVAL: Duration = Duration::from_secs(15);

/// The number of runs that have set out for each point, by its description.
pub(super) type Attempts = BTreeMap<String, u32>;

/// The points of a search.
pub(super) struct Tour {
    faults: TourFaults,
    shard: Shard,
    /// The attempts of earlier searches. This one begins with what they have left.
    earlier: Attempts,
    seen_once: Vec<Place>,
    places: Vec<KnownPlace>,
    /// The calls among those places, by the pattern of their files.
    calls_on_files: BTreeMap<String, Vec<FileCall>>,
    stations: Vec<Station>,
}

/// A place, with the circumstances in which it was seen.
struct KnownPlace {
    seen: Sighting,
    settings: DrawnTest,
    /// The runs that have waited for it in vain since it last came.
    misses: u32,
    /// What the next test for it repeats.
    repetition: Repetition,
}

/// The part of the run of a sighting that a test repeats. The more it does, the surer and the costlier is its call.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Repetition {
    /// It has any fault that causes the occasion.
    Nothing,
    Approach,
    /// It has the same seed and all the same faults, and so also the same luck.
    WholeRun,
}

/// A point with its account.
struct Station {
    point: TourPoint,
    /// The index of its place.
    place: usize,
    /// Set if it is the task of another shard, which may not have seen its place.
    is_foreign: bool,
    earlier_attempts: u32,
    /// The tests that were drawn for it, and those of them that have ended with and without its fault.
    attempts: u32,
    hits: u32,
    misses: u32,
}

/// The index of a point in its tour.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct StationId(usize);

/// The steps of a script that must all be in force for a point to count as tried.
pub(super) struct Visit {
    station: StationId,
    steps: Range<usize>,
    repetition: Repetition,
}

/// The points of one kind, as the report has them.
#[derive(Serialize, Deserialize)]
pub(super) struct PointReport {
    /// Those whose faults were all in force in a run that was checked.
    pub(super) tried: Vec<String>,
    /// Those that runs have set out for in vain.
    pub(super) missed: Vec<String>,
    /// Those that only earlier searches have set out for.
    pub(super) earlier: Vec<String>,
    /// Those that have not had their turn.
    pub(super) left: Vec<String>,
}

/// The crash points, with the number of their calls.
#[derive(Serialize)]
pub(super) struct CrashPointReport {
    pub(super) calls: usize,
    #[serde(flatten)]
    pub(super) points: PointReport,
}

/// The faults of messages, with the number of their types.
#[derive(Serialize)]
pub(super) struct MessageReport {
    pub(super) types: usize,
    #[serde(flatten)]
    pub(super) points: PointReport,
}

impl Tour {
    pub(super) fn new(faults: TourFaults, shard: Shard, earlier: Attempts) -> Tour {
        Tour {
            faults,
            shard,
            earlier,
            seen_once: Vec::new(),
            places: Vec::new(),
            calls_on_files: BTreeMap::new(),
            stations: Vec::new(),
        }
    }

    /// Notes a place of a run with these settings.
    pub(super) fn learn(&mut self, seen: Sighting, settings: &DrawnTest) {
        if let Some(index) = self.places.iter().position(|known| known.seen.place == seen.place) {
            if self.is_better_way(index, &seen) {
                self.places[index].replace_sighting(seen, settings);
            }
            return;
        }

        // A call on a file with a random name never comes again.
        if seen.place.is_call() && !seen.recurs && !self.seen_once.contains(&seen.place) {
            self.seen_once.insert(0, seen.place);
            self.seen_once.truncate(MAX_PLACES);
            return;
        }

        let points = self.faults.points_at(&seen.place, seen.occasion);
        if !points.is_empty() && self.places.len() < MAX_PLACES {
            if let Place::Call(call, file) = &seen.place {
                self.calls_on_files.entry(file.clone()).or_default().push(*call);
            }

            self.add_stations(points, seen.place.hash() as usize);
            self.places.push(KnownPlace::new(seen, settings));
        }
    }

    /// Returns true if the next tests for a place should have the settings of a new sighting.
    fn is_better_way(&self, place: usize, seen: &Sighting) -> bool {
        let known = &self.places[place];
        let is_easier = seen.occasion == Occasion::Calm && known.seen.occasion != Occasion::Calm;
        let is_surer = known.misses > 0 && (seen.interval < known.seen.interval || seen.approach.is_some());

        let steps = |seen: &Sighting| seen.approach.as_ref().map_or(usize::MAX, |approach| approach.steps.len());
        let is_shorter = known.repetition != Repetition::Nothing && steps(seen) < steps(&known.seen);

        // What a message does depends on the workload, so its later laps have the settings of later runs.
        let is_done = || self.stations.iter().all(|station| station.place != place || station.hits > 0);
        is_easier || is_surer || is_shorter || !seen.place.is_call() && known.misses == 0 && is_done()
    }

    /// Adds the points of the next place. They are dealt to the shards from this number on.
    fn add_stations(&mut self, points: Vec<TourPoint>, number: usize) {
        for (point, number) in points.into_iter().zip(number + 1..) {
            self.stations.push(Station {
                place: self.places.len(),
                is_foreign: !self.shard.has(number),
                earlier_attempts: self.earlier.get(&point.to_string()).copied().unwrap_or_default(),
                attempts: 0,
                hits: 0,
                misses: 0,
                point,
            });
        }
    }

    pub(super) fn has_calls(&self) -> bool {
        self.places.iter().any(|known| known.seen.place.is_call())
    }

    /// Returns true if a point of this shard still waits for its first fault.
    pub(super) fn has_open_points(&self) -> bool {
        self.stations.iter().any(Station::is_open)
    }

    /// Returns the settings of the next test, and the points that these lead to, the most urgent first.
    pub(super) fn next_leg(&self) -> Option<(DrawnTest, Vec<StationId>)> {
        let takes_all = !self.has_open_points();
        let mut due: Vec<usize> =
            (0..self.stations.len()).filter(|it| takes_all || self.stations[*it].is_open()).collect();
        due.sort_by_cached_key(|index| self.rank(&self.stations[*index]));

        let settings_of = |index: &usize| &self.places[self.stations[*index].place].settings;
        let settings = settings_of(due.first()?);
        let is_lossy = self.stations[due[0]].point.is_lossy();
        due.retain(|index| settings_of(index) == settings && self.stations[*index].point.is_lossy() == is_lossy);
        Some((settings.clone(), due.into_iter().map(StationId).collect()))
    }

    /// Returns a key by which the most urgent point comes first.
    fn rank(&self, station: &Station) -> impl Ord + use<> {
        let place = &self.places[station.place];

        // A place is put off once two routes to it have failed.
        let put_off = place.misses / 2;

        // Among equals, the calls that were seen last are the rarest, and so the least tested.
        let rarity = if place.seen.place.is_call() { station.place } else { 0 };
        let drawbacks = station.point.drawbacks(self.purpose(&place.seen));
        (station.all_attempts().saturating_add(put_off), drawbacks, Reverse(rarity))
    }

    fn purpose(&self, seen: &Sighting) -> Purpose {
        let Place::Call(call, file) = &seen.place else { return Purpose::Other };
        let has = |call| self.calls_on_files.get(file).is_some_and(|calls| calls.contains(&call));

        if seen.occasion == Occasion::Calm {
            if self.faults.has_quorums { Purpose::Routine } else { Purpose::Other }
        } else if has(FileCall::Unlink) && !has(FileCall::Fsync) && !has(FileCall::Rename) {
            Purpose::Scratch
        } else if has(FileCall::Rename) && *call != FileCall::Rename {
            Purpose::Draft
        } else if seen.needs_approach() {
            Purpose::Rare
        } else {
            Purpose::Other
        }
    }

    /// Returns the test whose script the episode of a point has to continue, if no other will do.
    pub(super) fn prelude(&self, StationId(index): StationId) -> Option<&TestSpec> {
        let station = &self.stations[index];
        let place = &self.places[station.place];

        // After a hit, the same run again would show nothing new.
        let is_needed = place.repetition == Repetition::WholeRun && station.hits == 0;
        place.seen.prelude.as_ref().filter(|_| is_needed && matches!(self.route(station), Route::Approach(_)))
    }

    /// Draws the episode of a point.
    pub(super) fn episode(&self, StationId(index): StationId, palette: Palette<'_>, rng: &mut ChaCha8Rng) -> Vec<Step> {
        let station = &self.stations[index];
        let Sighting { occasion, interval, .. } = self.places[station.place].seen;

        match &station.point {
            TourPoint::Message(point) => palette.mistreat(point, occasion, rng),
            TourPoint::Crash(point) => {
                let route = self.route(station);

                // The attempts take turns in how they hit the node.
                let lingers =
                    station.all_attempts().is_multiple_of(2) && !matches!(route, Route::Approach(_) | Route::CatchUp);
                let manner = if lingers { Manner::Lingering } else { Manner::Sudden };
                palette.crash_at(point, WayToCall { route, interval: interval.min(MAX_INTERVAL), manner }, rng)
            }
        }
    }

    fn route(&self, station: &Station) -> Route<'_> {
        let KnownPlace { seen, repetition, misses, .. } = &self.places[station.place];
        let is_first_try = station.all_attempts() == 0 && *misses == 0;

        let TourPoint::Crash(CrashPoint { accident, decides_quorum: false, .. }) = station.point else {
            return Route::Occasion(seen.occasion);
        };

        // The crash that decides the quorum covers a calm cluster. If this one misses, only a leader may make the call.
        let is_routine_crash = matches!(accident, Accident::Crash(_)) && self.purpose(seen) == Purpose::Routine;

        match &seen.approach {
            _ if is_routine_crash && station.misses == 0 => Route::CatchUp,
            Some(approach) if *repetition != Repetition::Nothing => Route::Approach(approach),
            _ if seen.occasion == Occasion::Restart && is_first_try => Route::QuickRestart,
            _ => Route::Occasion(seen.occasion),
        }
    }

    /// Notes that a test has been drawn with the episode of a point in these steps.
    pub(super) fn set_out(&mut self, id: StationId, episode: Range<usize>) -> Visit {
        // An approach may have steps that were given up in its own run, too.
        let approach = match self.route(&self.stations[id.0]) {
            Route::Approach(approach) => approach.steps.len(),
            Route::Occasion(_) | Route::QuickRestart | Route::CatchUp => 0,
        };

        let repetition = match self.prelude(id) {
            Some(_) => Repetition::WholeRun,
            None if approach > 0 => Repetition::Approach,
            None => Repetition::Nothing,
        };

        let station = &mut self.stations[id.0];
        station.attempts += 1;

        let steps = match &station.point {
            // A node that has ended because of the error cannot crash any more.
            TourPoint::Crash(CrashPoint { accident: Accident::Error(_), .. }) => {
                episode.start + approach..episode.end - 1
            }
            TourPoint::Crash(_) => episode.start + approach..episode.end,
            TourPoint::Message(_) => episode.start..episode.start + 1,
        };
        Visit { station: id, steps, repetition }
    }

    /// Notes what has become of a visit. There is no schedule if its run was not checked.
    pub(super) fn conclude(&mut self, visit: Visit, schedule: Option<&Schedule>) {
        let faults = schedule.and_then(|schedule| schedule.faults.get(visit.steps));
        let has_hit = faults.is_some_and(|faults| faults.iter().all(|fault| fault.done.is_some()));

        let station = &mut self.stations[visit.station.0];
        let place = &mut self.places[station.place];
        if has_hit {
            station.hits += 1;
            place.misses = 0;
        } else {
            station.misses += 1;
            place.misses += 1;
        }

        place.repetition = match visit.repetition {
            same if has_hit => same,
            Repetition::Nothing | Repetition::Approach if place.seen.prelude.is_some() => Repetition::WholeRun,
            Repetition::Nothing => Repetition::Approach,
            Repetition::Approach | Repetition::WholeRun => Repetition::Nothing,
        };
    }

    /// Returns the attempts of all searches that have ended.
    pub(super) fn attempts(&self) -> Attempts {
        let ended = |it: &Station| (it.point.to_string(), it.earlier_attempts.saturating_add(it.hits + it.misses));
        self.stations.iter().map(ended).filter(|(_, attempts)| *attempts > 0).collect()
    }

    /// Returns none if there is no crash point.
    pub(super) fn crash_points(&self) -> Option<CrashPointReport> {
        let calls = self.places.iter().filter(|known| known.seen.place.is_call()).count();
        (calls > 0).then(|| CrashPointReport { calls, points: self.report(Place::is_call) })
    }

    /// Returns none if no message was seen that it could mistreat.
    pub(super) fn messages(&self) -> Option<MessageReport> {
        let types = self.places.iter().filter(|known| !known.seen.place.is_call()).count();
        (types > 0).then(|| MessageReport { types, points: self.report(|place| !place.is_call()) })
    }

    fn report(&self, is_meant: fn(&Place) -> bool) -> PointReport {
        let named = |has_state: fn(&&Station) -> bool| {
            let meant = self.stations.iter().filter(|station| is_meant(&self.places[station.place].seen.place));
            meant.filter(has_state).map(|station| station.point.to_string()).collect()
        };

        PointReport {
            tried: named(|it| it.hits > 0),
            missed: named(|it| it.hits == 0 && it.misses > 0),
            earlier: named(|it| it.hits + it.misses == 0 && it.earlier_attempts > 0),
            left: named(|it| it.hits + it.misses == 0 && it.earlier_attempts == 0),
        }
    }
}

impl KnownPlace {
    fn new(seen: Sighting, settings: &DrawnTest) -> KnownPlace {
        let repetition = if seen.needs_approach() { Repetition::Approach } else { Repetition::Nothing };
        KnownPlace { seen, settings: settings.clone(), misses: 0, repetition }
    }

    /// A call that has needed luck so far will need it after the faults of the new sighting, too.
    fn replace_sighting(&mut self, seen: Sighting, settings: &DrawnTest) {
        let needs_luck = self.misses > 0 || self.repetition == Repetition::WholeRun;
        *self = KnownPlace::new(seen, settings);

        if needs_luck && self.seen.prelude.is_some() {
            self.repetition = Repetition::WholeRun;
        }
    }
}

impl Station {
    fn all_attempts(&self) -> u32 {
        self.earlier_attempts.saturating_add(self.attempts)
    }

    /// Returns true if it waits for its first fault, and no test is under way for it.
    fn is_open(&self) -> bool {
        !self.is_foreign && self.attempts == self.misses && self.misses < MAX_MISSES
    }
}

#[cfg(test)]
mod tests {
    use grudge_testbed::fault::FaultKind;
    use grudge_testbed::nemesis::episodes::Approach;
    use grudge_testbed::nemesis::episodes::cues::Cue;

    use super::*;
    use crate::example_test;

    fn show_rename(tour: &mut Tour, recurs: bool) {
        let place = Place::Call(FileCall::Rename, "data/dump".to_owned());
        let seen =
            Sighting { place, occasion: Occasion::Calm, approach: None, prelude: None, recurs, interval: MAX_INTERVAL };
        tour.learn(seen, &DrawnTest::of(&example_test()));
    }

    /// Returns a tour of the eight crash points of one call.
    fn tour(shard: &str, earlier: Attempts) -> Tour {
        let faults = TourFaults { crashes: FaultKind::CRASHES.into(), has_quorums: true, ..TourFaults::default() };
        let mut tour = Tour::new(faults, shard.parse().expect("a shard"), earlier);
        show_rename(&mut tour, true);
        tour
    }

    /// Visits the most urgent crash point, and returns its description.
    fn visit(tour: &mut Tour, crashes: bool) -> String {
        let done = if crashes { "done.kill.nodes = ['n1']" } else { "" };
        let text = format!("[[fault]]\nstart = 1.0\nwhen.after = 'rename'\ndrawn.kill = 'here'\n{done}");

        let station = tour.next_leg().expect("there are crash points").1[0];
        let visit = tour.set_out(station, 0..1);
        tour.conclude(visit, Some(&toml::from_str(&text).expect("a schedule")));
        tour.stations[station.0].point.to_string()
    }

    fn first_lap(tour: &mut Tour, crashes: bool) -> Vec<String> {
        std::iter::from_fn(|| tour.has_open_points().then(|| visit(tour, crashes))).collect()
    }

    #[test]
    fn the_first_lap_has_each_crash_point_once() {
        let mut tour = tour("1/1", Attempts::new());
        assert_eq!(first_lap(&mut tour, true).len(), 8);
        assert_eq!(tour.crash_points().map(|report| report.points.tried.len()), Some(8));
    }

    #[test]
    fn a_call_that_never_comes_is_put_off_and_does_not_count_as_tried() {
        let mut tour = tour("1/1", Attempts::new());
        assert_eq!(first_lap(&mut tour, false).len(), 24);
        assert_eq!(
            tour.crash_points().map(|report| (report.points.tried.len(), report.points.missed.len())),
            Some((0, 8))
        );
    }

    #[test]
    fn a_call_has_crash_points_from_its_second_sighting_on() {
        let faults = TourFaults { crashes: vec![FaultKind::Kill], ..TourFaults::default() };
        let mut tour = Tour::new(faults, Shard::WHOLE, Attempts::new());
        show_rename(&mut tour, false);
        assert!(!tour.has_open_points());

        show_rename(&mut tour, false);
        assert!(tour.has_open_points());
    }

    #[test]
    fn the_first_test_has_no_loss_of_power_beside_its_kills() {
        let tour = tour("1/1", Attempts::new());
        let (_, stations) = tour.next_leg().expect("there are crash points");

        let lossy: Vec<bool> = stations.iter().map(|id| tour.stations[id.0].point.is_lossy()).collect();
        assert_eq!(lossy, [false; 4]);
    }

    #[test]
    fn a_file_that_is_only_created_and_removed_waits_for_the_others() {
        let faults = TourFaults { crashes: vec![FaultKind::Kill], ..TourFaults::default() };
        let mut tour = Tour::new(faults, Shard::WHOLE, Attempts::new());

        for (call, file) in [(FileCall::Fsync, "log"), (FileCall::Create, "lock"), (FileCall::Unlink, "lock")] {
            let place = Place::Call(call, file.to_owned());
            let seen = Sighting {
                place,
                occasion: Occasion::Restart,
                approach: None,
                prelude: None,
                recurs: true,
                interval: MAX_INTERVAL,
            };
            tour.learn(seen, &DrawnTest::of(&example_test()));
        }
        assert_eq!(visit(&mut tour, true), "kill when a node is about to fsync `log`");
    }

    #[test]
    fn a_lone_crash_at_a_routine_call_hits_a_node_that_catches_up_until_that_has_missed() {
        let mut tour = tour("1/1", Attempts::new());
        let lone = tour.stations.len() - 1;
        assert!(matches!(tour.route(&tour.stations[lone]), Route::CatchUp));

        let visit = tour.set_out(StationId(lone), 0..1);
        tour.conclude(visit, None);
        assert!(matches!(tour.route(&tour.stations[lone]), Route::Occasion(Occasion::Calm)));
    }

    #[test]
    fn after_a_miss_the_whole_run_of_the_sighting_is_repeated() {
        let script: [Step; 1] = [toml::from_str("when.calm = '1s'\nfault.kill = 'one'").expect("a step")];
        let schedule =
            toml::from_str("[[fault]]\nstart = 1.0\nwhen.calm = '1s'\ndrawn.kill = 'one'").expect("a schedule");
        let seen = Sighting {
            place: Place::Call(FileCall::Rename, "dump".to_owned()),
            occasion: Occasion::Restart,
            approach: Approach::to(
                &Cue::File(FileCall::Rename, "dump".to_owned()),
                &[MAX_INTERVAL],
                &script,
                &schedule,
            ),
            prelude: Some(example_test()),
            recurs: true,
            interval: MAX_INTERVAL,
        };

        let faults = TourFaults { crashes: vec![FaultKind::Kill], ..TourFaults::default() };
        let mut tour = Tour::new(faults, Shard::WHOLE, Attempts::new());
        tour.learn(seen, &DrawnTest::of(&example_test()));
        assert_eq!(tour.prelude(StationId(0)), None);

        visit(&mut tour, false);
        assert_eq!(tour.prelude(StationId(0)), Some(&example_test()));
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
