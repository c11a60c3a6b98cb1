//! `grudge replay`: repeats the faults of a recorded run.

use std::fmt::Write as _;
use std::path::PathBuf;

use anyhow::Context;
use clap::Args;
use grudge_campaign::replay::{ReplayMode, ReplaySummary, ReplayTry, StoredRun, open_run};
use grudge_checkers::verdict::Verdict;
use grudge_lab::{Folders, Lab};
use grudge_reports::{Results, first_line, terminal};
use grudge_run::{programs, sim};
use grudge_testbed::console::exit::{Exit, Failure};
use grudge_testbed::console::interrupt;
use grudge_testbed::fault::BackendKind;
use grudge_testbed::store;
use grudge_testbed::store::{RunFolder, json};

use super::next_step;
use super::recorded_system::RecordedSystemArgs;

const EXAMPLES: &str = "\
Examples:
  grudge replay store/raft-register/latest --tries 5
  git bisect run sh -c 'make || exit 125; grudge replay store/raft-register/latest --tries 3 --bisect'

Exit codes: 0 every try was valid, 1 a try was invalid, 2 a try was unknown, 254 bad arguments, 255 grudge itself \
failed. With --bisect: 1 the recorded violation came back, 0 every try was valid, 125 neither.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct ReplayArgs {
    /// The run's folder
    #[arg(value_parser = super::stored_path())]
    run: PathBuf,
    /// Number of times to run it
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    tries: u32,
    /// Replay in simulation; the first try uses the run's seed, each further one the next seed
    #[arg(long)]
    sim: bool,
    /// Replay a simulated run of programs on real processes; by default it is repeated exactly
    #[arg(long, conflicts_with = "sim")]
    real: bool,
    /// What triggers each replayed fault [default: time with --sim, else script if the test has one, else landmarks]
    #[arg(long, value_name = "WHAT")]
    by: Option<ReplayMode>,
    #[command(flatten)]
    system: RecordedSystemArgs,
    /// End with the exit codes of `git bisect run`, and leave the link `latest` as it is
    #[arg(long)]
    bisect: bool,
    /// Write the new runs' folders below this directory
    #[arg(long, value_name = "DIR", default_value = "store")]
    store: PathBuf,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(super) fn run(args: &ReplayArgs) -> Result<Exit, Failure> {
    let folder = open_run(&args.run)?;
    let results = Results::read(&folder)?;
    let mut recorded = StoredRun::of(&folder, &results)?;

    if args.bisect && !recorded.signature.is_invalid() {
        let run = folder.path().display();
        let verdict = &recorded.signature;
        return Err(Failure::BadArguments(format!("--bisect needs a run that is invalid, and {run} is {verdict}")));
    }

    let recorded_in = results.backend();
    let original = recorded.spec.clone();
    let replayed = args.system.apply(&mut recorded.spec, &folder).and_then(|()| {
        let backend = match recorded_in {
            BackendKind::Programs if !args.real => BackendKind::Programs,
            _ if args.sim => sim::backend_for(&recorded.spec),
            _ => BackendKind::Processes,
        };

        let is_unchanged = args.by.is_none() && recorded.spec == original;
        let is_exact = (recorded_in, backend) == (BackendKind::Programs, BackendKind::Programs) && is_unchanged;
        replay(args, &recorded, backend, is_exact.then_some(&folder))
    });
    let replayed = match replayed {
        // A commit in which the system does not even start cannot be judged.
        Err(failure @ Failure::Harness(_)) if args.bisect => {
            terminal::print_error(&failure.to_string());
            return Ok(Exit::Untestable);
        }
        replayed => replayed?,
    };

    let json = || json::pretty(&replayed).context("cannot write the result as JSON");
    terminal::print(&if args.json { json()? + "\n" } else { terminal::escaped(&summary(&replayed)) });
    if !args.json && !args.bisect && recorded.signature.is_invalid() {
        // One defect may show as another anomaly each time.
        let other_failure = || replayed.tries.iter().find(|one| Exit::from(&one.verdict) == Exit::Invalid);
        match replayed.tries.iter().find(|one| one.came_back).or_else(other_failure) {
            Some(failed) => next_step::after_failure(&failed.run),
            None => next_step::suggest_option("unless the defect was fixed, try more often", "a higher --tries"),
        }
    }

    Ok(match exit(&replayed, args.bisect) {
        // The tries that were not run might have failed.
        Exit::Valid if replayed.tries.len() < args.tries as usize => {
            terminal::print_error(&format!("interrupted: {} of {} tries were run", replayed.tries.len(), args.tries));
            if args.bisect { Exit::Untestable } else { Exit::Unknown }
        }
        exit => exit,
    })
}

/// Runs the tries. After the replay of a violation, `latest` is the last try that has shown it again, or else stays as
/// it was, so that the next command still finds a failure there. A bisection never moves it.
/// `exactly` is the folder of a run that is to be repeated as it was.
fn replay(
    args: &ReplayArgs,
    recorded: &StoredRun,
    backend: BackendKind,
    exactly: Option<&RunFolder>,
) -> Result<ReplaySummary, Failure> {
    let mut lab = Lab::new(backend, Some(1), Folders::Lasting(args.store.clone())).with_log();

    let family = format!("{}{}", lab.world().folder_prefix(), recorded.spec.name());
    let latest = args.store.join(family).join("latest").canonicalize();

    interrupt::install_handlers().context("cannot install signal handlers")?;
    let mode = args.by.unwrap_or_else(|| recorded.best_mode(lab.world()));
    let replayed = match exactly {
        Some(folder) => {
            // Each try moves the link `latest`, by which the run may be named.
            let folder = RunFolder::open(&folder.path().canonicalize().context("cannot find the run's folder")?)?;
            recorded.repeat(args.tries, || programs::repeat(&folder, &recorded.spec, &args.store))
        }
        None => recorded.replay(mode, &mut lab, args.tries, &args.store),
    };

    let before = latest.ok().filter(|run| run.is_dir() && !run.ends_with("latest"));
    let wanted = match &replayed {
        Ok(_) if !recorded.signature.is_invalid() => None,
        Ok(replayed) if !args.bisect => {
            replayed.tries.iter().rfind(|it| it.came_back).map(|it| it.run.clone()).or(before)
        }
        _ => before,
    };

    if let Some(latest) = wanted {
        store::point_latest(&latest).with_context(|| format!("cannot link {}: {}", latest.display(), store::ADVICE))?;
    }
    replayed
}

fn exit(replayed: &ReplaySummary, is_bisecting: bool) -> Exit {
    let worst = replayed.tries.iter().map(|one| one.verdict.clone()).fold(Verdict::Valid, Verdict::worst);
    let has_failed_again = |one: &ReplayTry| one.came_back && Exit::from(&one.verdict) == Exit::Invalid;

    match Exit::from(&worst) {
        exit if !is_bisecting || exit == Exit::Valid => exit,
        _ if replayed.tries.iter().any(has_failed_again) => Exit::Invalid,
        _ => Exit::Untestable,
    }
}

/// Formats the result of a replay for the terminal.
fn summary(replayed: &ReplaySummary) -> String {
    let mut text = String::new();
    for (number, one) in replayed.tries.iter().enumerate() {
        let is_other = !one.came_back && one.ended == replayed.recorded;
        let remark = if is_other { ", but with another anomaly or crash" } else { "" };
        let _ = writeln!(text, "try {}: {}{remark}", number + 1, one.ended);
        if let Some(line) = one.verdict.reason().map(first_line) {
            let _ = writeln!(text, "  {line}");
        }
        if let Some(difference) = &one.difference {
            let _ = writeln!(text, "  {difference}");
        }
        let _ = writeln!(text, "  run: {}", one.run.display());
    }

    for sentence in &replayed.left_out {
        let _ = writeln!(text, "fault left out: {sentence}");
    }

    let ReplaySummary { recorded, came_back, tries, .. } = replayed;
    let _ = writeln!(text, "recorded verdict: {recorded}; reproduced in {came_back} of {} tries", tries.len());

    let others = tries.iter().filter(|one| !one.came_back && Exit::from(&one.verdict) == Exit::Invalid).count();
    if others > 0 {
        let _ = writeln!(text, "invalid in another way, which the same defect may cause: {others} of {}", tries.len());
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bisection_skips_a_commit_that_is_neither_good_nor_bad() {
        let exit_after = |verdict: &Verdict, came_back| {
            let tries = vec![ReplayTry {
                ended: String::new(),
                came_back,
                run: "run".into(),
                difference: None,
                verdict: verdict.clone(),
            }];
            exit(&ReplaySummary { recorded: String::new(), came_back: 0, left_out: Vec::new(), tries }, true)
        };

        let witness = grudge_checkers::verdict::Witness { key: None, reason: String::new(), events: Vec::new() };
        let invalid = Verdict::Invalid { witness };
        assert_eq!(exit_after(&Verdict::Valid, false), Exit::Valid);
        assert_eq!(exit_after(&invalid, true), Exit::Invalid);
        assert_eq!(exit_after(&invalid, false), Exit::Untestable, "another check has failed");
        assert_eq!(exit_after(&Verdict::Unknown { reason: String::new() }, false), Exit::Untestable);
    }

    #[test]
    fn a_replay_counts_the_tries_that_have_failed_in_another_way() {
        let witness = grudge_checkers::verdict::Witness { key: None, reason: String::new(), events: Vec::new() };
        let verdict = Verdict::Invalid { witness };
        let other = ReplayTry { ended: String::new(), came_back: false, run: "run".into(), difference: None, verdict };

        let replayed =
            ReplaySummary { recorded: String::new(), came_back: 0, left_out: Vec::new(), tries: vec![other] };
        assert!(summary(&replayed).ends_with("which the same defect may cause: 1 of 1\n"), "{}", summary(&replayed));
    }

    #[test]
    fn a_replay_says_how_often_the_verdict_came_back() {
        let one = |came_back| ReplayTry {
            ended: "valid".to_owned(),
            came_back,
            run: "store/zab-lock/x".into(),
            difference: None,
            verdict: Verdict::Unknown { reason: "too short\nby far".to_owned() },
        };

        let replayed = ReplaySummary {
            recorded: "invalid (lock)".to_owned(),
            came_back: 1,
            left_out: vec!["at 1s: cpu leader 10 % (not supported in simulation)".to_owned()],
            tries: vec![one(true), one(false)],
        };

        assert_eq!(
            summary(&replayed),
            "try 1: valid\n  too short\n  run: store/zab-lock/x\ntry 2: valid\n  too short\n  run: store/zab-lock/x\n\
             fault left out: at 1s: cpu leader 10 % (not supported in simulation)\n\
             recorded verdict: invalid (lock); reproduced in 1 of 2 tries\n"
        );
    }
}
