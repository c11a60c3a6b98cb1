//! The rounds in which the search of a built-in replica runs it as a program.
//!
//! Its state machine is far cheaper to run, but lacks the code that speaks to clients, the services that are built
//! there, and the single file operations. Each round is a search of its own, in the folder of the main one.

use std::fmt;
use std::path::Path;
use std::time::Duration;

use grudge_lab::{Lab, World};
use grudge_reports::first_line;
use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::names::counted;
use serde::Serialize;

use super::coverage::Coverage;
use super::defects::Defect;
use super::doubt::Doubt;
use super::search::Search;
use super::{Exploration, Mechanism, Progress, SearchEnd, SearchRequest};

/// The first round follows so many runs of the state machines, which find most of their defects in fewer.
const FIRST_ROUND: u64 = 768;
/// Each further round follows so many times as many.
const GROWTH: u64 = 4;
/// The runs of the first round, which together cost about as much as those before it. Each further round has twice as
/// many, so that a long search belongs mostly to the state machines.
const RUNS_OF_FIRST_ROUND: u64 = 20;
/// So few runs have to go round the workloads and the file operations.
const LEFT_TO_STATE_MACHINES: [Mechanism; 6] = [
    Mechanism::Variations,
    Mechanism::Feedback,
    Mechanism::Outages,
    Mechanism::Drills,
    Mechanism::Storms,
    Mechanism::FirstStarts,
];
/// No round begins with less time than this, since it would hardly get beyond its first run.
const MIN_TIME: Duration = Duration::from_secs(15);

/// The world in which the replicas run as programs, and the request as it holds there.
pub struct AsPrograms {
    pub world: World,
    pub request: SearchRequest,
}

/// What has come of all rounds.
#[derive(Default, Serialize)]
pub(super) struct FrontEnds {
    runs: u64,
    /// The folders of their reports.
    rounds: Vec<String>,
    /// The reason why the last one could not be made.
    #[serde(skip_serializing_if = "Option::is_none")]
    obstacle: Option<String>,
    /// The reason why one of them has proven nothing.
    #[serde(skip_serializing_if = "Option::is_none")]
    doubt: Option<Doubt>,
    #[serde(skip)]
    pub(super) defects: Vec<Defect>,
}

impl FrontEnds {
    /// Runs a search to its end, and interrupts it for rounds if it has any.
    pub(super) fn interleave(
        settings: &Exploration<'_>,
        search: &mut Search<'_>,
        lab: &mut Lab,
        folder: &Path,
    ) -> Result<Option<FrontEnds>, Failure> {
        let AsPrograms { world, request } = match settings.as_programs {
            Some(as_programs) if settings.sources.is_empty() && !settings.without.contains(&Mechanism::FrontEnds) => {
                as_programs
            }
            _ => return search.run(lab, u64::MAX).map(|()| None),
        };

        let mut all = FrontEnds::default();
        let mut runs = FIRST_ROUND;

        // The programs would show a defect of the state machines once more, and at a far higher cost.
        while all.defects.is_empty() && all.obstacle.is_none() && settings.runs.is_none_or(|limit| runs < limit) {
            search.run(lab, runs)?;
            if !search.discoveries.is_empty() || !search.budget.fits(MIN_TIME) {
                break;
            }

            let mut request = SearchRequest { is_of_front_ends: true, ..request.clone() };
            request.base.seed = search.planner.next_seed();

            let round = Exploration {
                world: *world,
                as_programs: None,
                merge: &[],
                budget: search.budget.left(),
                runs: Some(RUNS_OF_FIRST_ROUND << all.rounds.len()),
                without: &[settings.without, &LEFT_TO_STATE_MACHINES].concat(),
                on_progress: &|progress| match progress {
                    Progress::Searching { .. } => {}
                    finding => (settings.on_progress)(finding),
                },
                fresh: false,
                store: folder,
                ..*settings
            };

            let seconds_before = settings.budget.saturating_sub(round.budget).as_secs_f64();
            let runs_before = search.coverage.runs + all.runs;
            all.add(round.run(request, None), &mut search.coverage);

            for sign in all.defects.iter_mut().flat_map(|defect| &mut defect.signs) {
                sign.seconds += seconds_before;
                sign.first_run += runs_before;
            }
            runs *= GROWTH;
        }

        if all.defects.is_empty() || !settings.until_failure {
            search.run(lab, u64::MAX)?;
        }
        Ok(Some(all))
    }

    /// Adds a round. A machine that cannot simulate programs still gets the result of the state machines.
    fn add(&mut self, round: Result<SearchEnd, Failure>, coverage: &mut Coverage) {
        match round {
            Ok(SearchEnd::Report(report)) => {
                self.runs += report.coverage.drawn_runs();
                self.doubt = self.doubt.take().or(report.doubt);
                coverage.requests.extend(report.coverage.requests);
                self.rounds.push(report.folder);
                self.defects.extend(report.defects);
            }
            Ok(SearchEnd::Obstacle { obstacle, .. }) => self.obstacle = Some(obstacle.reason),
            Err(failure) => self.obstacle = Some(first_line(&failure.to_string()).to_owned()),
        }
    }
}

impl fmt::Display for FrontEnds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "front ends: {} as programs", counted(self.runs, "run"))?;
        if let Some(doubt) = &self.doubt {
            write!(f, "; a round has proven nothing, since {doubt}")?;
        }

        match &self.obstacle {
            Some(reason) => write!(f, "; no more could be made: {reason}"),
            None => Ok(()),
        }
    }
}
