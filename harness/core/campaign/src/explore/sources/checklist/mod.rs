//! Tries every [point] in turn, and keeps the account of that.
//!
//! A search of programs has time for only a few hundred faults, so it cannot leave to chance that each file operation and
//! each type of messages gets one.
//!
//! Names of files count as one if they differ only in a number or a UUID. So do random names that begin with `tmp` or
//! `.tmp`, and most like `state.XXXXXX`.

mod point;
mod point_tests;
mod warm_up;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use grudge_linux::disk::FileCall;
use grudge_testbed::fault::FaultKind;
use grudge_testbed::nemesis::episodes::cues::Occasion;
use grudge_testbed::nemesis::episodes::{Accident, CrashPoint, Manner, Palette, Route, WayToCall};
use grudge_testbed::nemesis::{Schedule, Step};
use grudge_testbed::spec::TestSpec;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

pub(in crate::explore) use self::point::Place;
pub(super) use self::point::PointFaults;
use self::point::{Point, Purpose};
pub(super) use self::point_tests::PointTests;
use crate::explore::drawn_test::DrawnTest;
use crate::explore::occasions::Sighting;
use crate::suite::shard::Shard;

/// The most places that have points, and the most that wait for their second sighting.
const MAX_PLACES: usize = 500;
/// A point is put off once so many runs have waited for it in vain.
const MAX_MISSES: u32 = 3;
/// The longest interval between two calls that is reckoned with.
const MAX_INTERVAL: Duration = Duration::from_secs(15);

/// The number of runs that have set out for each point, by its description.
pub(in crate::explore) type AttemptCounts = BTreeMap<String, u32>;

/// The points of a search.
pub(in crate::explore) struct Checklist {
    faults: PointFaults,
    shard: Shard,
    /// The attempts of earlier searches. This one begins with what they have left.
    earlier: AttemptCounts,
    seen_once: Vec<Place>,
    places: Vec<KnownPlace>,
    /// The calls among those places, by the pattern of their files.
    calls_on_files: BTreeMap<String, Vec<FileCall>>,
    items: Vec<Item>,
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
struct Item {
    point: Point,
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

/// The index of a point in its checklist.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct ItemId(usize);

/// The steps of a script that must all be in force for a point to count as tried.
pub(super) struct Attempt {
    item: ItemId,
    steps: Range<usize>,
    repetition: Repetition,
}

/// The points of one kind, as the report has them.
#[derive(Serialize, Deserialize)]
pub(in crate::explore) struct PointReport {
    /// Those whose faults were all in force in a run that was checked.
    pub(in crate::explore) tried: Vec<String>,
    /// Those that runs have set out for in vain.
    pub(in crate::explore) missed: Vec<String>,
    /// Those that only earlier searches have set out for.
    pub(in crate::explore) earlier: Vec<String>,
    /// Those that have not had their turn.
    pub(in crate::explore) left: Vec<String>,
}

/// The crash points, with the number of their calls.
#[derive(Serialize)]
pub(in crate::explore) struct CrashPointReport {
    pub(in crate::explore) calls: usize,
    #[serde(flatten)]
    pub(in crate::explore) points: PointReport,
}

/// The faults of messages, with the number of their types.
#[derive(Serialize)]
pub(in crate::explore) struct MessageReport {
    pub(in crate::explore) types: usize,
    #[serde(flatten)]
    pub(in crate::explore) points: PointReport,
}

impl Checklist {
    pub(super) fn new(faults: PointFaults, shard: Shard, earlier: AttemptCounts) -> Checklist {
        Checklist {
            faults,
            shard,
            earlier,
            seen_once: Vec::new(),
            places: Vec::new(),
            calls_on_files: BTreeMap::new(),
            items: Vec::new(),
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

            self.add_items(points, seen.place.hash() as usize);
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

        // What a message does depends on the workload, so its later rounds have the settings of later runs.
        let is_done = || self.items.iter().all(|item| item.place != place || item.hits > 0);
        is_easier || is_surer || is_shorter || !seen.place.is_call() && known.misses == 0 && is_done()
    }

    /// Adds the points of the next place. They are dealt to the shards from this number on.
    fn add_items(&mut self, points: Vec<Point>, number: usize) {
        for (point, number) in points.into_iter().zip(number + 1..) {
            self.items.push(Item {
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

    pub(super) fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// Returns true if a point of this shard still waits for its first fault.
    pub(super) fn has_open_points(&self) -> bool {
        self.items.iter().any(Item::is_open)
    }

    /// Returns the settings of the next test, and the points that these lead to, the most urgent first. Those
    /// with a fault that is `fatal` anywhere come last.
    fn most_urgent(&self, fatal: &BTreeSet<FaultKind>) -> Option<(DrawnTest, Vec<ItemId>)> {
        let takes_all = !self.has_open_points();
        let mut due: Vec<usize> = (0..self.items.len()).filter(|it| takes_all || self.items[*it].is_open()).collect();
        due.sort_by_cached_key(|index| {
            (fatal.contains(&self.items[*index].point.kind()), self.rank(&self.items[*index]))
        });

        let settings_of = |index: &usize| &self.places[self.items[*index].place].settings;
        let settings = settings_of(due.first()?);
        let is_lossy = self.items[due[0]].point.is_lossy();
        due.retain(|index| settings_of(index) == settings && self.items[*index].point.is_lossy() == is_lossy);
        Some((settings.clone(), due.into_iter().map(ItemId).collect()))
    }

    /// Returns a key by which the most urgent point comes first.
    fn rank(&self, item: &Item) -> impl Ord + use<> {
        let place = &self.places[item.place];

        // A place is put off once two routes to it have failed.
        let put_off = place.misses / 2;

        // Among equals, the calls that were seen last are the rarest, and so the least tested.
        let rarity = if place.seen.place.is_call() { item.place } else { 0 };
        let drawbacks = item.point.drawbacks(self.purpose(&place.seen));
        (item.all_attempts().saturating_add(put_off), drawbacks, Reverse(rarity))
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
    pub(super) fn earlier_run(&self, ItemId(index): ItemId) -> Option<&TestSpec> {
        let item = &self.items[index];
        let place = &self.places[item.place];

        // After a hit, the same run again would show nothing new.
        let is_needed = place.repetition == Repetition::WholeRun && item.hits == 0;
        place.seen.earlier_run.as_ref().filter(|_| is_needed && matches!(self.route(item), Route::Approach(_)))
    }

    /// Returns the other open points at the call of a point, if the way to that call costs more than a crash there.
    pub(super) fn neighbours(&self, ItemId(index): ItemId, recovery: Duration) -> Vec<ItemId> {
        let item = &self.items[index];
        let seen = &self.places[item.place].seen;

        let is_far = matches!(self.route(item), Route::Approach(_)) || seen.interval > recovery;
        let is_neighbour =
            |other: &usize| *other != index && self.items[*other].place == item.place && self.items[*other].is_open();
        (0..self.items.len()).filter(|_| is_far && seen.place.is_call()).filter(is_neighbour).map(ItemId).collect()
    }

    /// Draws the episode of a point.
    pub(super) fn episode(&self, ItemId(index): ItemId, palette: Palette<'_>, rng: &mut ChaCha8Rng) -> Vec<Step> {
        let item = &self.items[index];
        let Sighting { occasion, interval, .. } = self.places[item.place].seen;

        match &item.point {
            Point::Message(point) => palette.mistreat(point, occasion, rng),
            Point::Crash(point) => {
                let route = self.route(item);

                // The attempts take turns in how they hit the node.
                let lingers =
                    item.all_attempts().is_multiple_of(2) && !matches!(route, Route::Approach(_) | Route::CatchUp);
                let manner = match self.faults.lull {
                    // A loss of power at once could only take what the system may lose.
                    Some(lull)
                        if point.accident == Accident::Crash(FaultKind::Power) && item.all_attempts() % 3 != 1 =>
                    {
                        Manner::AfterLull(lull)
                    }
                    _ if lingers => Manner::Lingering,
                    _ => Manner::Sudden,
                };
                palette.crash_at(point, WayToCall { route, interval: interval.min(MAX_INTERVAL), manner }, rng)
            }
        }
    }

    fn route(&self, item: &Item) -> Route<'_> {
        let KnownPlace { seen, repetition, misses, .. } = &self.places[item.place];
        let is_first_try = item.all_attempts() == 0 && *misses == 0;

        let Point::Crash(CrashPoint { accident, decides_quorum: false, .. }) = item.point else {
            return Route::Occasion(seen.occasion);
        };

        // The crash that decides the quorum covers a calm cluster. If this one misses, only a leader may make the call.
        let is_routine_crash = matches!(accident, Accident::Crash(_)) && self.purpose(seen) == Purpose::Routine;

        match &seen.approach {
            _ if is_routine_crash && item.misses == 0 => Route::CatchUp,
            Some(approach) if *repetition != Repetition::Nothing => Route::Approach(approach),
            _ if seen.occasion == Occasion::Restart && is_first_try => Route::QuickRestart,
            _ => Route::Occasion(seen.occasion),
        }
    }

    /// Notes that a test has been drawn with the episode of a point in these steps.
    pub(super) fn begin_attempt(&mut self, id: ItemId, episode: Range<usize>) -> Attempt {
        // An approach may have steps that were given up in its own run, too.
        let approach = match self.route(&self.items[id.0]) {
            Route::Approach(approach) => approach.steps.len(),
            Route::Occasion(_) | Route::QuickRestart | Route::CatchUp => 0,
        };

        let repetition = match self.earlier_run(id) {
            Some(_) => Repetition::WholeRun,
            None if approach > 0 => Repetition::Approach,
            None => Repetition::Nothing,
        };

        let item = &mut self.items[id.0];
        item.attempts += 1;

        let steps = match &item.point {
            // A node that has ended because of the error cannot crash any more.
            Point::Crash(CrashPoint { accident: Accident::Error(_), .. }) => episode.start + approach..episode.end - 1,
            Point::Crash(_) => episode.start + approach..episode.end,
            Point::Message(_) => episode.start..episode.start + 1,
        };
        Attempt { item: id, steps, repetition }
    }

    /// Notes what has become of an attempt. There is no schedule if its run was not checked.
    pub(super) fn conclude(&mut self, attempt: Attempt, schedule: Option<&Schedule>) {
        let faults = schedule.and_then(|schedule| schedule.faults.get(attempt.steps));
        let has_hit = faults.is_some_and(|faults| faults.iter().all(|fault| fault.done.is_some()));

        let item = &mut self.items[attempt.item.0];
        let place = &mut self.places[item.place];
        if has_hit {
            item.hits += 1;
            place.misses = 0;
        } else {
            item.misses += 1;
            place.misses += 1;
        }

        place.repetition = match attempt.repetition {
            same if has_hit => same,
            Repetition::Nothing | Repetition::Approach if place.seen.earlier_run.is_some() => Repetition::WholeRun,
            Repetition::Nothing => Repetition::Approach,
            Repetition::Approach | Repetition::WholeRun => Repetition::Nothing,
        };
    }

    /// Returns the attempts of all searches that have ended.
    pub(super) fn attempts(&self) -> AttemptCounts {
        let ended = |it: &Item| (it.point.to_string(), it.earlier_attempts.saturating_add(it.hits + it.misses));
        self.items.iter().map(ended).filter(|(_, attempts)| *attempts > 0).collect()
    }

    /// Returns the number of the calls or the types of messages that have points.
    pub(super) fn places(&self) -> usize {
        self.places.len()
    }

    pub(super) fn report(&self) -> PointReport {
        let named = |has_state: fn(&&Item) -> bool| {
            self.items.iter().filter(has_state).map(|item| item.point.to_string()).collect()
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

        if needs_luck && self.seen.earlier_run.is_some() {
            self.repetition = Repetition::WholeRun;
        }
    }
}

impl Item {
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
    use grudge_testbed::nemesis::episodes::Approach;
    use grudge_testbed::nemesis::episodes::cues::Cue;

    use super::*;
    use crate::example_test;

    fn show_rename(checklist: &mut Checklist, recurs: bool) {
        let place = Place::Call(FileCall::Rename, "data/dump".to_owned());
        let seen = Sighting {
            place,
            occasion: Occasion::Calm,
            approach: None,
            earlier_run: None,
            recurs,
            interval: MAX_INTERVAL,
        };
        checklist.learn(seen, &DrawnTest::of(&example_test()));
    }

    /// Returns a checklist of the eight crash points of one call.
    fn checklist(shard: &str, earlier: AttemptCounts) -> Checklist {
        let faults = PointFaults { crashes: FaultKind::CRASHES.into(), has_quorums: true, ..PointFaults::default() };
        let mut checklist = Checklist::new(faults, shard.parse().expect("a shard"), earlier);
        show_rename(&mut checklist, true);
        checklist
    }

    /// Attempts the most urgent crash point, and returns its description.
    fn attempt(checklist: &mut Checklist, crashes: bool) -> String {
        let done = if crashes { "done.kill.nodes = ['n1']" } else { "" };
        let text = format!("[[fault]]\nstart = 1.0\nwhen.after = 'rename'\ndrawn.kill = 'here'\n{done}");

        let item = checklist.most_urgent(&BTreeSet::new()).expect("there are crash points").1[0];
        let attempt = checklist.begin_attempt(item, 0..1);
        checklist.conclude(attempt, Some(&toml::from_str(&text).expect("a schedule")));
        checklist.items[item.0].point.to_string()
    }

    fn first_round(checklist: &mut Checklist, crashes: bool) -> Vec<String> {
        std::iter::from_fn(|| checklist.has_open_points().then(|| attempt(checklist, crashes))).collect()
    }

    #[test]
    fn the_first_round_has_each_crash_point_once() {
        let mut checklist = checklist("1/1", AttemptCounts::new());
        assert_eq!(first_round(&mut checklist, true).len(), 8);
        assert_eq!(checklist.report().tried.len(), 8);
    }

    #[test]
    fn a_call_that_never_comes_is_put_off_and_does_not_count_as_tried() {
        let mut checklist = checklist("1/1", AttemptCounts::new());
        assert_eq!(first_round(&mut checklist, false).len(), 24);

        let report = checklist.report();
        assert_eq!((report.tried.len(), report.missed.len()), (0, 8));
    }

    #[test]
    fn a_call_has_crash_points_from_its_second_sighting_on() {
        let faults = PointFaults { crashes: vec![FaultKind::Kill], ..PointFaults::default() };
        let mut checklist = Checklist::new(faults, Shard::WHOLE, AttemptCounts::new());
        show_rename(&mut checklist, false);
        assert!(!checklist.has_open_points());

        show_rename(&mut checklist, false);
        assert!(checklist.has_open_points());
    }

    #[test]
    fn the_first_test_has_no_loss_of_power_beside_its_kills() {
        let checklist = checklist("1/1", AttemptCounts::new());
        let (_, items) = checklist.most_urgent(&BTreeSet::new()).expect("there are crash points");

        let lossy: Vec<bool> = items.iter().map(|id| checklist.items[id.0].point.is_lossy()).collect();
        assert_eq!(lossy, [false; 4]);
    }

    #[test]
    fn a_file_that_is_only_created_and_removed_waits_for_the_others() {
        let faults = PointFaults { crashes: vec![FaultKind::Kill], ..PointFaults::default() };
        let mut checklist = Checklist::new(faults, Shard::WHOLE, AttemptCounts::new());

        for (call, file) in [(FileCall::Fsync, "log"), (FileCall::Create, "lock"), (FileCall::Unlink, "lock")] {
            let place = Place::Call(call, file.to_owned());
            let seen = Sighting {
                place,
                occasion: Occasion::Restart,
                approach: None,
                earlier_run: None,
                recurs: true,
                interval: MAX_INTERVAL,
            };
            checklist.learn(seen, &DrawnTest::of(&example_test()));
        }
        assert_eq!(attempt(&mut checklist, true), "kill when a node is about to fsync `log`");
    }

    #[test]
    fn a_lone_crash_at_a_routine_call_hits_a_node_that_catches_up_until_that_has_missed() {
        let mut checklist = checklist("1/1", AttemptCounts::new());
        let lone = checklist.items.len() - 1;
        assert!(matches!(checklist.route(&checklist.items[lone]), Route::CatchUp));

        let attempt = checklist.begin_attempt(ItemId(lone), 0..1);
        checklist.conclude(attempt, None);
        assert!(matches!(checklist.route(&checklist.items[lone]), Route::Occasion(Occasion::Calm)));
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
            earlier_run: Some(example_test()),
            recurs: true,
            interval: MAX_INTERVAL,
        };

        let faults = PointFaults { crashes: vec![FaultKind::Kill], ..PointFaults::default() };
        let mut checklist = Checklist::new(faults, Shard::WHOLE, AttemptCounts::new());
        checklist.learn(seen, &DrawnTest::of(&example_test()));
        assert_eq!(checklist.earlier_run(ItemId(0)), None);

        attempt(&mut checklist, false);
        assert_eq!(checklist.earlier_run(ItemId(0)), Some(&example_test()));
    }

    #[test]
    fn two_shards_take_a_half_each() {
        let [one, other] = ["1/2", "2/2"].map(|shard| first_round(&mut checklist(shard, AttemptCounts::new()), true));
        assert!(
            one.len() == 4 && other.len() == 4 && one.iter().all(|point| !other.contains(point)),
            "{one:?} {other:?}"
        );
    }

    #[test]
    fn what_an_earlier_search_has_tried_comes_last() {
        let mut earlier = checklist("1/1", AttemptCounts::new());
        let tried = attempt(&mut earlier, true);
        assert_eq!(first_round(&mut checklist("1/1", earlier.attempts()), true).last(), Some(&tried));
    }
}
