//! The search for defects that nobody has described.
//!
//! 1. The [control] shows that the system works without faults.
//! 2. The [planner] draws tests from several [sources], among which the [scheduler] shares the time. They choose from the
//!    [space] of workloads, settings and faults.
//! 3. The [search] runs the tests. The [timeline] of each run adds to its [knowledge]: the system's times, the [occasions]
//!    on which nodes do what, and the [sites] that were reached. Ways to new [behaviour] join the [corpus].
//! 4. Runs that fail in a new way are [discoveries](discovery), which are grouped into [defects], shrunk and explained.
//!
//! Nothing here knows a particular system or bug. The lengths, rates and tries that fit a world are its [effort].

mod actions;
mod announcer;
mod behaviour;
mod chance;
mod circumstances;
mod control;
mod corpus;
mod coverage;
mod defects;
mod discovery;
mod doubt;
mod drawn_test;
mod effort;
mod failed_starts;
mod failover;
mod fallback;
mod front_ends;
mod functions;
mod knowledge;
mod log_template;
mod measurements;
mod mechanism;
mod occasions;
mod planner;
mod queue;
mod real_runs;
mod real_try;
mod recording;
mod recovery;
mod report;
mod scheduler;
mod search;
mod sites;
mod snapshots;
mod sources;
mod space;
mod stored;
mod summary;
mod timeline;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use control::Control;
use corpus::Corpus;
use coverage::Outlook;
use doubt::Doubt;
pub use fallback::Obstacle;
pub use front_ends::AsPrograms;
use front_ends::FrontEnds;
use grudge_lab::{Budget, Folders, Lab, World};
use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::names::counted;
use grudge_testbed::console::{interrupt, program};
use grudge_testbed::store;
use jiff::Timestamp;
use knowledge::Knowledge;
pub use mechanism::Mechanism;
use planner::Planner;
use real_try::RealTry;
use recording::Recording;
pub use report::SearchReport;
use search::Search;
pub use sources::{DrillFile, SourceName};
use space::SearchSpace;
pub use space::{LeftOut, SearchRequest};
pub use stored::StoredSearch;

use super::suite::shard::Shard;
use super::symptom::Symptom;

/// One in so many parts of the budget is for shrinking once there is a finding. The rest may bring further defects.
const SHRINKING_PART: u32 = 3;
/// The number of a shard changes the bits of the seed from this one on, so that it repeats no shard of another night.
const SHARD_SEED_SHIFT: u32 = 40;

/// The settings of a search.
pub struct Exploration<'a> {
    pub world: World,
    /// Set if the caller has another world for a system that does not work in this one.
    pub has_fallback: bool,
    /// The request for the [programs](front_ends) of a system that is searched as state machines.
    pub as_programs: Option<&'a AsPrograms>,
    pub shard: Option<Shard>,
    /// Further stores, whose corpora it begins with.
    pub merge: &'a [PathBuf],
    pub budget: Duration,
    /// The most tests to draw.
    pub runs: Option<u64>,
    /// The number of runs at a time; as many as the machine carries if absent.
    pub jobs: Option<usize>,
    pub until_failure: bool,
    /// The time for shrinking and explaining; a part of the budget if absent.
    pub shrink: Option<Duration>,
    pub without: &'a [Mechanism],
    /// Set to compare each run from a snapshot with one from its beginning.
    pub audits_branches: bool,
    /// The only sources of its tests; all if there are none.
    pub sources: &'a [SourceName],
    /// The user's own drills.
    pub drills: &'a [DrillFile],
    /// Set to neither read nor write the corpus of the store.
    pub fresh: bool,
    pub store: &'a Path,
    pub on_progress: &'a dyn Fn(Progress<'_>),
}

/// The way in which a search has ended.
pub enum SearchEnd {
    Report(Box<SearchReport>),
    /// The system does not work in its world, which has taken this much of the budget to show.
    Obstacle {
        obstacle: Obstacle,
        took: Duration,
    },
}

/// News of a search.
pub enum Progress<'a> {
    Measuring,
    Searching { runs: u64, sites: usize, findings: usize },
    Found { symptom: &'a Symptom, workload: &'a str },
    Kept { run: &'a str },
    TryingOnRealProcesses,
    Shrinking { symptom: &'a Symptom },
}

/// What a search takes over from earlier ones.
struct Earlier {
    corpus: Corpus,
    /// The file of the corpus, unless that is not kept.
    corpus_file: Option<PathBuf>,
    obstacle: Option<Obstacle>,
}

/// What a search has found out, before its discoveries are shrunk.
struct Searched<'a> {
    search: Search<'a>,
    front_ends: Option<FrontEnds>,
    real_tries: Vec<RealTry>,
    /// The time that the control has taken.
    measuring: Duration,
}

impl Exploration<'_> {
    /// Searches, and writes the report to a new folder of the store. Ctrl-C ends it early.
    ///
    /// `obstacle` is that of the world that was tried first, if this is not it.
    pub fn run(&self, request: SearchRequest, obstacle: Option<Obstacle>) -> Result<SearchEnd, Failure> {
        let started = Timestamp::now();
        let seed = request.base.seed;

        let space = match SearchSpace::new(self.for_own_shard(request), self.world) {
            Err(refusal) if self.has_fallback => {
                return Ok(SearchEnd::Obstacle { obstacle: Obstacle::new(&refusal.to_string()), took: Duration::ZERO });
            }
            space => space?,
        };
        if !self.drills.is_empty() && !self.uses(SourceName::Drills, &space) {
            let sentence = "--drill needs the source `drills`, which --sources, --without, --fault-gap or --fault-hold \
                            has switched off";
            return Err(Failure::BadArguments(sentence.to_owned()));
        }
        self.world.install(&space.system)?;

        let not_simulated = obstacle.as_ref().map(|obstacle| obstacle.reason.clone());
        if let Some(reason) = &not_simulated {
            tracing::warn!("the search uses real processes, and not the simulation: {reason}");
            (self.on_progress)(Progress::Measuring);
        }

        let began = Instant::now();
        let family = self.store.join(self.name(&space));
        let folder = store::create_timestamped(&family, started)?;
        let without = self.switched_off(&space);

        let corpus_file = if self.fresh { None } else { Some(Corpus::path(&family, &space, &without)?) };
        let mut corpus = corpus_file.as_deref().map(Corpus::read).transpose()?.unwrap_or_default();
        let merged_corpora = corpus_file.as_deref().map_or(0, |own| corpus.merge_stores(own, self.merge));
        let earlier_failures = corpus.failures.len() + corpus_file.as_deref().map_or(0, Corpus::failures_beside);

        let mut lab = Lab::new(self.world, self.jobs, Folders::Temporary(family));
        let earlier = Earlier { corpus, corpus_file, obstacle };
        let searched = match self.search(space, earlier, &mut lab, &folder, began)? {
            Ok(searched) => searched,
            Err(obstacle) => {
                // The folder stays if it has a run that has failed.
                drop(fs::remove_dir(&folder));
                return Ok(SearchEnd::Obstacle { obstacle, took: began.elapsed() });
            }
        };

        let seconds = began.elapsed().as_secs_f64();
        let Search { planner, coverage, discoveries, budget, .. } = searched.search;
        let known = &planner.known;

        // With a finding near its end, the search takes longer than its budget.
        let time = self.shrink.unwrap_or(budget.left().max(self.time_for_shrinking()));
        let mut defects = defects::of(discoveries, self, &known.space.effort, &mut lab, &folder, Budget::of(time))?;

        let mut front_ends = searched.front_ends;
        defects.extend(front_ends.iter_mut().flat_map(|it| std::mem::take(&mut it.defects)));
        known.functions.save(&folder)?;

        let sources = planner.tallies();
        let mut reports = planner.reports();

        // A search that finds nothing after a change of its options must not look like proof of a fix.
        let repeated = sources.get(&SourceName::Regressions.to_string()).map_or(0, |tally| tally.runs);
        let left_out = (earlier_failures as u64).saturating_sub(repeated);
        if left_out > 0 && defects.is_empty() {
            let tests = counted(left_out, "failing test");
            reports.warnings.push(format!(
                "this search has not repeated {tests} of earlier searches, because of its options or its budget"
            ));
        }

        let mut report = SearchReport {
            system: known.space.base().system.to_string(),
            simulated: self.world.repeats_exactly(),
            not_simulated,
            real_tries: searched.real_tries,
            shard: self.shard,
            merged_corpora,
            measuring_seconds: searched.measuring.as_secs_f64(),
            started,
            seed,
            seconds,
            side_by_side: lab.width(),
            without,
            interrupted: interrupt::requested(),
            measurements: known.log.medians(),
            sources,
            outages: reports.outages,
            crash_points: reports.crash_points,
            first_starts: reports.first_starts,
            message_faults: reports.message_faults,
            missed_election: known.failover.missed_election(),
            outlook: Outlook { is_exhausted: planner.is_exhausted(), ..coverage.outlook(known, reports.left_out) },
            coverage,
            defects,
            front_ends,
            folder: store::relative(&folder),
            doubt: None,
            notes: Vec::new(),
        };
        report.doubt = report.find_doubt(known.space.omission.clone());
        report.notes = report.notes(&reports.warnings);
        report.save(&folder)?;
        Ok(SearchEnd::Report(Box::new(report)))
    }

    /// Returns the time for drawn tests once so much has gone into preparing for them. It is at least half of the
    /// budget: a slow system, or a world that gives up late, must not cost a short search all its runs.
    pub fn budget_after(&self, spent: Duration) -> Duration {
        self.budget.saturating_sub(spent).max(self.budget / 2)
    }

    fn own_shard(&self) -> Shard {
        self.shard.unwrap_or(Shard::WHOLE)
    }

    fn for_own_shard(&self, mut request: SearchRequest) -> SearchRequest {
        request.base.seed ^= (self.own_shard().index() as u64) << SHARD_SEED_SHIFT;
        request
    }

    /// Runs the control, and then tests until the search is over. Those that fail are kept in `folder`.
    fn search<'a>(
        &'a self,
        mut space: SearchSpace,
        Earlier { corpus, corpus_file, obstacle }: Earlier,
        lab: &mut Lab,
        folder: &'a Path,
        began: Instant,
    ) -> Result<Result<Searched<'a>, Obstacle>, Failure> {
        let (mut real_tries, failure) = obstacle.map(|it| (it.tries, it.failure)).unwrap_or_default();

        let control = match Control::run(&space, self, lab) {
            // The finding is reported, whatever becomes of the rest of the search.
            Err(error) if failure.is_some() => {
                tracing::warn!("the system could not be run on real processes without faults: {error}");
                Control::Interrupted
            }
            control => control?,
        };
        let measuring = began.elapsed();

        let (control, lacking) = match control {
            Control::Run { recording, lacking } => (Some(*recording), lacking),
            Control::Obstacle(obstacle) => return Ok(Err(obstacle)),
            Control::Interrupted => (None, Vec::new()),
        };
        space.has_leader_by_traffic = space.system.is_maelstrom()
            && !space.can_ask_for_leader()
            && control.as_ref().is_some_and(Recording::has_leader);

        space.omission = lacking.iter().any(|kind| space.is_named(*kind)).then_some(Doubt::LacksFault);
        let why = format!("this machine cannot inject them; `{} doctor` says why", program::name());
        space.remove_faults(&lacking, &why);
        space.require_faults()?;

        let without = self.switched_off(&space);
        let known = Knowledge::new(space, corpus, &without, self.budget);
        let planner = Planner::new(known, self);

        let mut search = Search::new(self, planner, folder, corpus_file, began);
        if let Some(control) = control {
            search.take_control(control)?;
        }
        if let Some(failure) = failure {
            search.take_recording(*failure)?;
        }

        let front_ends = FrontEnds::interleave(self, &mut search, lab, folder)?;
        search.repeat_crowded(lab)?;

        match search.try_suspects(lab) {
            Ok(tries) => real_tries.extend(tries),
            Err(obstacle) => return Ok(Err(obstacle)),
        }

        search.save_corpus()?;
        Ok(Ok(Searched { search, front_ends, real_tries, measuring }))
    }

    /// Returns the mechanisms that are not used, in their order.
    fn switched_off(&self, space: &SearchSpace) -> Vec<Mechanism> {
        let mut all: BTreeSet<Mechanism> = self.without.iter().copied().collect();

        // Episodes choose their own times.
        if space.has_given_fault_times() {
            all.insert(Mechanism::Episodes);
        }
        all.into_iter().collect()
    }

    /// Returns true if a source is chosen, and not switched off.
    fn uses(&self, source: SourceName, space: &SearchSpace) -> bool {
        let is_chosen = self.sources.is_empty() || self.sources.contains(&source);
        is_chosen && !self.switched_off(space).iter().any(|mechanism| source.needs().contains(mechanism))
    }

    /// Returns the part of the budget that is kept for shrinking, once there is a finding.
    fn time_for_shrinking(&self) -> Duration {
        self.shrink.unwrap_or(self.budget / SHRINKING_PART)
    }

    /// Returns the name of the folder with all searches of a system, and their corpus. Releases share it.
    fn name(&self, space: &SearchSpace) -> String {
        format!("explore-{}{}", self.world.system_prefix(), space.system.name)
    }
}
