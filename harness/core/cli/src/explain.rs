//! `grudge explain`: finds what had to happen for the violation of a run.

use std::path::PathBuf;

use anyhow::Context;
use clap::Args;
use grudge_campaign::explain::{self, Inquiry, Progress};
use grudge_campaign::replay::open_run;
use grudge_campaign::symptom::Symptom;
use grudge_lab::{Budget, Folders, Lab};
use grudge_reports::explanation::Needs;
use grudge_reports::{Results, terminal};
use grudge_testbed::console::exit::{Exit, Failure};
use grudge_testbed::console::interrupt;
use grudge_testbed::console::names::counted;
use grudge_testbed::console::status::StatusLine;
use grudge_testbed::fault::BackendKind;
use grudge_testbed::spec::TestSpec;
use grudge_testbed::store;
use jiff::SignedDuration;

use super::explore::parse_budget;
use super::output;

const AFTER_HELP: &str = "\
Example:
  grudge explain store/sim-raft-register/latest

The run is repeated with fewer and fewer of its faults, until a smallest set is left that still shows the violation. \
That set is written to explained.toml in the run's folder. A simulated run is also continued from many of its \
moments with other random choices, to find the event at which the violation became likely.

Exit codes: 0 the explanation was written, 2 the violation did not come back in time, 254 bad arguments, 255 grudge \
itself failed.";

#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(super) struct ExplainArgs {
    /// The folder of an invalid run
    #[arg(value_name = "RUN", value_parser = super::stored_path())]
    run: PathBuf,
    #[command(flatten)]
    system: super::recorded_system::RecordedSystemArgs,
    /// The number of runs that must pass without a fault before it counts as needed; a rare failure gets more
    #[arg(long, value_name = "N", default_value_t = 4, value_parser = clap::value_parser!(u32).range(1..=1000))]
    tries: u32,
    /// The runs that go on from each moment of a simulated run; 0 only looks for the faults that are needed [default: 12,
    /// for programs 6]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(0..=1000))]
    continuations: Option<u32>,
    /// Time limit
    #[arg(long, value_name = "T", default_value = "30m", value_parser = parse_budget)]
    budget: SignedDuration,
    /// Number of runs at a time [default: one simulation per core, or as many clusters as the machine carries]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    jobs: Option<u16>,
    /// Print explanation.json instead of the sentences
    #[arg(long)]
    json: bool,
}

pub(super) fn run(args: &ExplainArgs) -> Result<Exit, Failure> {
    let folder = open_run(&args.run)?;
    let results = Results::read(&folder)?;
    let mut spec = TestSpec::read(&folder.test())?;
    args.system.apply(&mut spec, &folder)?;

    let symptoms = Symptom::all(&results.judgements, 0.0);
    let symptom = symptoms.first().ok_or_else(|| {
        Failure::BadArguments(format!(
            "{}: this run was not invalid, so there is nothing to explain",
            args.run.display()
        ))
    })?;

    output::check(&folder.html(), output::COPY_THE_RUN)?;
    interrupt::install_handlers().context("cannot install signal handlers")?;
    let status = StatusLine::new(&terminal::escaped(&format!("explaining {symptom}")));
    let status = status.with_limit(format_args!("at most {:#}", args.budget));
    let budget = Budget::of(args.budget.unsigned_abs());

    let backend = results.backend();
    let lab = &mut Lab::new(backend, args.jobs.map(usize::from), Folders::Temporary(folder.path().to_owned()));

    let on_progress = &|Progress { faults, all_faults, runs }| {
        status.set_step(format!("trying {faults} of {}, after {}", counted(all_faults, "fault"), counted(runs, "run")));
    };
    let on_odds = &|| status.set_step("continuing the run from many of its moments".to_owned());
    let ExplainArgs { tries, continuations, .. } = *args;
    let inquiry = Inquiry { symptom, tries, continuations, lab, budget, folder: folder.path(), on_progress, on_odds };
    let explanation = explain::of_run(&spec, &results.faults_to_repeat(&folder)?, inquiry)?;
    drop(status);

    let Some(explanation) = explanation else {
        terminal::print_error(match backend == BackendKind::Simulation {
            true => "the time ended first, or the run was simulated by another release; try a larger --budget",
            false => "the violation did not come back, or the time ended first; try more --tries or --budget",
        });
        return Ok(Exit::Unknown);
    };

    explanation.attach_to(&folder)?;
    match args.json {
        true => terminal::print_json(&explanation)?,
        false => {
            terminal::print_fitted(&format!("{symptom}\n  {}\n", explanation.lines().join("\n  ")));
            if let Some(test) = explanation.needs().and_then(|needs| needs.test.as_ref()) {
                terminal::print(&format!("test: {}\n", store::relative(&folder.path().join(test))));
            }

            terminal::print(&format!("report: {}\n", store::relative(&folder.html())));
            if explanation.needs().is_some_and(Needs::has_undecided_part) {
                terminal::print_status("A longer --budget may decide the parts that are still open.\n");
            }
            super::next_step::suggest_bug_report(folder.path());
        }
    }
    Ok(Exit::Valid)
}
