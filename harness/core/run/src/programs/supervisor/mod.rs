//! `grudge world`: the process that is the world of one run.
//!
//! It starts no thread and no other process, since each would take a process id that the programs should get.

mod inspection;
mod run_directory;
mod snapshots;
mod sys_directory;

use std::fmt::Write as _;
use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow};
use grudge_linux::attic;
use grudge_linux::sandbox::{self, Network};
use grudge_reports::{EarlyEnd, Environment, WorldRecord};
use grudge_testbed::cluster::doctor::CapabilityState;
use grudge_testbed::console::exit::{Exit, Failure};
use grudge_testbed::console::interrupt;
use grudge_testbed::store;
use grudge_testbed::store::functions::{self, FunctionRow};
use grudge_world::{End, FunctionRecord, Halt, Record, Settings, Trace, World, name_limitations};
use nix::sys::resource::{Resource, getrlimit};
use nix::sys::stat::{Mode, umask};
use snapshots::Snapshots;

use super::branch;
use super::order::{Order, Report};
use super::{DIGESTS, FOLDER_INSIDE, INPUTS, REPORT};

/// The file that gets what the guest writes to standard error.
const GUEST_ERRORS: &str = "errors";
/// The simulated time that has to pass within the patience of an order. A storm of messages can take minutes for that.
const MIN_PROGRESS: Duration = Duration::from_secs(4);

/// The usual reasons why a system starts only on real processes.
const DIFFERENCES: &str = "If `grudge test` runs it: a simulated program reaches nothing outside its cluster, finds only \
                           empty folders in /run, and gets few environment variables beside those that its \
                           file names as `{env:NAME}`.";

/// Runs the world of an order, and writes its report.
///
/// # Errors
/// The world cannot be made here, or the guest has ended without results. The message is then that of the guest.
pub fn run(order: &Order) -> Result<Exit, Failure> {
    if order.growth.is_some() {
        snapshots::close_inherited_descriptors();
    }

    let entered =
        if order.can_run_bare { sandbox::enter_if_possible() } else { sandbox::enter(Network::Own).map(drop) };
    entered.map_err(anyhow::Error::from)?;
    interrupt::install_handlers().context("cannot install signal handlers")?;
    umask(Mode::from_bits_truncate(0o022));

    // The folder may lie in one that is about to be hidden.
    let trunk = order.growth.as_ref().and(order.folder.parent()).map(File::open).transpose();
    let trunk = trunk.context("cannot open the folder of a trunk")?;

    let folder = if sandbox::is_bare() { order.folder.as_path() } else { Path::new(FOLDER_INSIDE) };
    if !sandbox::is_bare() {
        run_directory::replace(&order.folder)
            .with_context(|| format!("cannot mount the run's folder at {FOLDER_INSIDE}"))?;
    }

    let files = folder.join(store::WORLD);
    let create =
        |name: &str| File::create(files.join(name)).with_context(|| format!("cannot write {name}: {}", store::ADVICE));
    let settings = Settings {
        epoch: Settings::USUAL_EPOCH.max(order.not_before),
        digests: Some(create(DIGESTS)?),
        expected: order.expected.as_ref().and_then(|path| File::open(path).ok()),
        trace: order
            .traced
            .clone()
            .map(|times| create(store::SYSTEM_CALLS).map(|file| Trace { times, file }))
            .transpose()?,
        stop_at: order.inspection.as_ref().map(|inspection| inspection.at),
        records_functions: order.records_functions,
        processors: order.processors,
        computations: order.computations.clone(),
        is_interrupted: interrupt::requested,
        longest_turn: order.longest_turn.unwrap_or(Settings::USUAL_TURN),
        ..Settings::new(order.seed, order.nodes, folder.into())
    };

    if !sandbox::is_bare() {
        sys_directory::replace(&settings).context("cannot mount the simulation's own /sys")?;

        // A folder below `/run` is hidden already.
        if let Some(hidden) = order.hidden.as_deref().filter(|folder| folder.exists()) {
            run_directory::cover(hidden).with_context(|| format!("cannot hide {}", hidden.display()))?;
        }
    }

    let program = std::env::current_exe().context("cannot find grudge's own program file")?;
    let mut guest = Command::new(&program);
    guest.args(["guest", "--quiet"]).arg(folder).args(sandbox::is_bare().then_some("--bare"));
    guest.stdin(Stdio::null()).stdout(Stdio::null()).stderr(create(GUEST_ERRORS)?);

    branch::announce(folder, order.branch)?;
    let snapshots =
        trunk.zip(order.growth.clone()).map(|(trunk, growth)| Snapshots::new(trunk, folder, order.branch, growth));
    let snapshots = snapshots.transpose()?;

    let mut world = World::start(settings, &mut guest).map_err(anyhow::Error::from)?;
    let end = run_to_end(&mut world, order.patience, snapshots);
    let divergence_so_far = world.divergence().map(ToString::to_string);
    let record = world.record().map_err(anyhow::Error::from)?;

    let tool_has_succeeded = match (&end, &order.inspection) {
        (Ok(Some(End::Stopped)), Some(inspection)) => {
            Some(inspection::run(&mut world, folder, inspection, divergence_so_far)?)
        }
        _ => None,
    };
    if world.has_breakpoints() {
        functions::write(folder, world.functions().map(function_row)).context("cannot write the list of functions")?;
    }
    drop(world);

    let errors = fs::read_to_string(files.join(GUEST_ERRORS)).unwrap_or_default();
    attic::remove_file(&files.join(GUEST_ERRORS)).context("cannot remove a file of the run")?;
    let halt = match &end {
        Ok(Some(End::Exited(status))) if !status.success() => {
            return Err(failure_of_guest(status.code(), &errors, &record));
        }
        Ok(None) if interrupt::requested() => Some("the run was given up, since its search has ended".to_owned()),
        Ok(None) => {
            Some("the run was given up, since its programs were so busy that its time hardly passed".to_owned())
        }
        Ok(_) => None,
        Err(Halt::Spinning { place, .. }) if interrupt::requested() => {
            Some(format!("the run was interrupted while {place} was computing"))
        }
        Err(halt @ Halt::Failed { .. }) => return Err(anyhow!("{halt}").into()),
        Err(halt) => Some(halt.to_string()),
    };

    store::write(&files.join(INPUTS), inputs(&record, &program).as_bytes())?;
    let divergence = record.divergence.as_ref().map(ToString::to_string);
    let early_end = match end {
        Ok(Some(_)) => None,
        Ok(None) => Some(EarlyEnd::GivenUp),
        Err(Halt::Spinning { .. }) if interrupt::requested() => Some(EarlyEnd::GivenUp),
        Err(Halt::Spinning { .. }) => Some(EarlyEnd::Spin),
        Err(_) => Some(EarlyEnd::Limit),
    };

    let computation = record.computation.clone().filter(|_| !interrupt::requested());
    let last_exit = record.last_exit;
    let limitations = name_limitations(&record.limitations);
    let record = WorldRecord { early_end, ..summary(&record) };
    let report = Report { record, halt, computation, last_exit, limitations, divergence, tool_has_succeeded };
    store::write(&files.join(REPORT), &serde_json::to_vec(&report).context("cannot write the report")?)?;
    Ok(Exit::Valid)
}

/// Returns none for a run that is given up.
fn run_to_end(
    world: &mut World,
    patience: Option<Duration>,
    mut snapshots: Option<Snapshots>,
) -> Result<Option<End>, Halt> {
    let mut is_interrupted = false;
    let mut milestone = Duration::ZERO;
    let mut last_progress = Instant::now();

    loop {
        if let Some(time) = world.history_time().filter(|time| *time >= milestone) {
            milestone = time + MIN_PROGRESS;
            last_progress = Instant::now();
        }

        match world.run()? {
            End::Tick if patience.is_some_and(|it| interrupt::requested() || last_progress.elapsed() > it) => {
                return Ok(None);
            }
            End::Tick if interrupt::requested() && !is_interrupted => {
                is_interrupted = true;
                world.interrupt_harness()?;
            }
            End::Tick => {}
            End::Reached(point) => {
                if let Some(snapshots) = &mut snapshots {
                    snapshots.reach(world, point);
                    last_progress = Instant::now();
                }
            }
            end => return Ok(Some(end)),
        }
    }
}

fn failure_of_guest(code: Option<i32>, errors: &str, record: &Record) -> Failure {
    let message = errors.trim().trim_start_matches("grudge: ").to_owned();
    match code {
        Some(code) if code == Exit::BadArguments as i32 => Failure::BadArguments(message),
        _ if message.is_empty() => {
            anyhow!("the harness has died inside the simulation; this is a bug in grudge").into()
        }
        _ if interrupt::requested() => anyhow!(message).into(),
        _ => match &record.refusal {
            Some(refusal) => anyhow!("{message}\n{refusal}; `grudge test` runs it on real processes").into(),
            None => {
                let limitations = name_limitations(&record.limitations).map(|it| format!(" Besides, {it}."));
                anyhow!("{message}\n{DIFFERENCES}{}", limitations.unwrap_or_default()).into()
            }
        },
    }
}

fn function_row(FunctionRecord { program, name, entered }: FunctionRecord<'_>) -> FunctionRow {
    FunctionRow { time: entered.map(|at| at.as_nanos() as u64), program: program.to_owned(), name: name.to_owned() }
}

fn summary(record: &Record) -> WorldRecord {
    WorldRecord {
        digest: format!("{:016x}", record.digest),
        calls: record.calls,
        calls_of_start: record.calls_of_start,
        seconds: record.simulated.as_secs_f64(),
        processor: processor(),
        processors: record.processors,
        traps_cpuid: record.traps_cpuid,
        limitations: record.limitations.iter().map(ToString::to_string).collect(),
        refusal: record.refusal.as_ref().map(ToString::to_string),
        slowdown: record.slowdown_sentence(),
        ..WorldRecord::default()
    }
}

/// Returns the model of the real processor.
fn processor() -> String {
    let info = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let field = |name: &str| {
        let mut fields = info.lines().filter_map(|line| line.split_once(':'));
        fields.find(|(key, _)| key.trim() == name).map_or("?", |(_, value)| value.trim())
    };

    if cfg!(target_arch = "aarch64") {
        format!("arm64 (implementer {}, part {})", field("CPU implementer"), field("CPU part"))
    } else {
        format!("{} (family {}, model {})", field("model name"), field("cpu family"), field("model"))
    }
}

/// Lists all that a run depends on.
fn inputs(record: &Record, program: &Path) -> String {
    let mut text =
        format!("the kernel\t{}\nthe processor\t{}\n", Environment::here().kernel.unwrap_or_default(), processor());
    let _ = writeln!(text, "the user\t{}", if sandbox::has_all_users() { "root" } else { "not root" });

    let open_files = getrlimit(Resource::RLIMIT_NOFILE).map_or(0, |(_, most)| most);
    let _ = writeln!(text, "the limit of open files\t{open_files}");
    let _ = writeln!(text, "the working folder\t{}", std::env::current_dir().unwrap_or_default().display());

    // The value of a variable may be a secret, so only its length is kept. That is what moves the stack.
    for (name, value) in std::env::vars_os() {
        let _ = writeln!(text, "${}\t{} bytes", name.display(), value.len());
    }

    let own = fs::metadata(program).map_or(0, |file| file.len());
    let _ = writeln!(text, "grudge\t{own} bytes");
    for (path, input) in &record.inputs {
        let _ = writeln!(
            text,
            "{}\t{} bytes, changed at {}",
            path.display().to_string().escape_debug(),
            input.length,
            input.modified
        );
    }
    text
}

/// Tries a small world, for `grudge doctor`. The calling thread must have no children.
pub fn examine() -> CapabilityState {
    let tried = || {
        let mut program = Command::new(std::env::current_exe().unwrap_or_default());
        program.arg("--version").stdout(Stdio::null());
        run_to_end(&mut World::start(Settings::new(0, 0, "/proc/self/fdinfo".into()), &mut program)?, None, None)
    };

    match tried() {
        Ok(Some(End::Exited(status))) if status.success() => {
            CapabilityState::Ok(match grudge_world::can_trap_cpuid() {
                true => "programs run in deterministic time".to_owned(),
                false => format!("programs run in deterministic time, unless they use {}", super::UNTRAPPED),
            })
        }
        Ok(end) => CapabilityState::degraded(
            format!("a simulated program has failed: {end:?}"),
            "use `grudge test`, and report this",
        ),
        Err(halt) => CapabilityState::degraded(
            halt.to_string(),
            "allow ptrace, seccomp and personality(2), on Linux 5.6 or newer",
        ),
    }
}
