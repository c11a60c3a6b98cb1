//! Killing any harness process leaks nothing.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;
use std::thread::{self, sleep};
use std::time::Duration;

use grudge_testing::scaled;
use libtest_mimic::Failed;
use nix::sys::signal::{Signal, kill};
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use tempfile::TempDir;

use super::outside::{
    Host, Part, all_pids, children, grudge, hold_namespaces, marked, namespaces, part, refused_here, test_binary,
    wait_until,
};
use crate::runner::Test;

pub fn tests() -> Vec<Test> {
    vec![
        Test::new("nothing_is_left_after_a_kill_at_any_time", killed_at_random),
        Test::new("nothing_is_left_of_a_test_that_is_killed_under_faults", killed_under_faults),
        Test::new("nothing_is_left_of_a_test_that_is_killed_under_disk_faults", killed_under_disk_faults),
        Test::new("nothing_is_left_of_a_simulation_of_programs_that_is_killed", killed_while_simulating),
    ]
}

#[derive(Clone, Copy, Debug)]
enum Victim {
    Caller,
    Init,
    Harness,
}

const VICTIMS: [Victim; 3] = [Victim::Caller, Victim::Init, Victim::Harness];

fn killed_at_random() -> Result<(), Failed> {
    if refused_here() {
        return Ok(());
    }

    let seed = seed()?;
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    for victim in VICTIMS.into_iter().cycle().take(scaled(6, 12)) {
        let delay = Duration::from_millis(rng.random_range(0..500));
        kill_after(victim, delay, test_binary(), &["hold", "serve", "{dir}"])
            .map_err(|error| format!("{victim:?} killed after {delay:?}: {error}; {}", rerun_hint(seed)))?;
    }

    Ok(())
}

fn killed_while_simulating() -> Result<(), Failed> {
    if refused_here() {
        return Ok(());
    }

    let seed = seed()?;
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let arguments = ["sim", "raft", "--programs", "--faults", "all", "--time", "10m", "--store", "{dir}"];
    for victim in VICTIMS.into_iter().cycle().take(scaled(3, 12)) {
        let delay = Duration::from_millis(rng.random_range(0..3000));
        kill_after(victim, delay, grudge(), &arguments)
            .map_err(|error| format!("{victim:?} killed after {delay:?}: {error}; {}", rerun_hint(seed)))?;
    }

    Ok(())
}

// ---- under every kind of fault

/// The number of harnesses that run concurrently.
const CONCURRENCY: usize = 2;

/// A fault of each kind that exists on the real processes of every system.
const FAULTS: [&str; 13] = [
    "partition = 'halves'",
    "pause = 'one'",
    "thread = 'one'",
    "kill = 'leader'",
    "restart = { targets = 'one', manner = { storm = 255 } }",
    "power = 'minority'",
    "disk = { targets = 'all', trouble = { slow = '300ms' } }",
    "clock = { targets = 'all', change = { jump = '1h' } }",
    "packets = { targets = 'all', delay = '20ms', loss = 5 }",
    "reset = 'all'",
    "cpu = { targets = 'one', percent = 30 }",
    "memory = { targets = 'one', headroom = 64 }",
    "client = { targets = 'one', trouble = 'pause' }",
];

/// The test to run, the process to kill, and the moment of the kill.
#[derive(Clone, Debug)]
struct Plan {
    victim: Victim,
    moment: Moment,
    system: &'static str,
    /// The first is in force to the end, the second comes and goes beside it.
    faults: [&'static str; 2],
}

#[derive(Clone, Copy, Debug)]
enum Moment {
    /// This long after the start.
    Start(Duration),
    /// This long after a fault came into force.
    InForce(Duration),
}

/// Draws plan `number`. Each kind of fault is the first in turn. The first round of plans waits until
/// a fault is in force, and so does every second plan after it.
fn draw_plan(rng: &mut ChaCha8Rng, number: usize) -> Plan {
    let moment = match number >= FAULTS.len() && number % 2 == 1 {
        true => Moment::Start(Duration::from_millis(rng.random_range(0..3000))),
        false => Moment::InForce(Duration::from_millis(rng.random_range(0..700))),
    };

    let mut any = |of: &[&'static str]| *of.choose(rng).expect("the list is not empty");
    let faults = [FAULTS[number % FAULTS.len()], any(&FAULTS)];
    let system = any(&["raft", "zab"]);
    Plan { victim: *VICTIMS.choose(rng).expect("the list is not empty"), moment, system, faults }
}

fn killed_under_faults() -> Result<(), Failed> {
    if refused_here() {
        return Ok(());
    }

    let seed = seed()?;
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let kills = scaled(FAULTS.len() + 3, 50);
    let plans: Vec<Plan> = (0..kills).map(|number| draw_plan(&mut rng, number)).collect();
    let left = Mutex::new(plans.into_iter());
    let before = Host::now();
    let hits = thread::scope(|scope| {
        let workers = [(); CONCURRENCY].map(|()| scope.spawn(|| kill_all(&left)));
        workers.map(|worker| worker.join().expect("it does not panic"))
    });

    let mut in_force: BTreeMap<String, usize> = BTreeMap::new();
    let mut under_fault = 0;
    for hit in hits {
        for kinds in hit.map_err(|error| format!("{error}; {}", rerun_hint(seed)))? {
            under_fault += usize::from(!kinds.is_empty());
            kinds.into_iter().for_each(|kind| *in_force.entry(kind).or_default() += 1);
        }
    }

    assert_eq!(Host::now().changed_since(&before), [""; 0], "{}", rerun_hint(seed));
    anstream::eprintln!("{under_fault} of {kills} kills under faults: {in_force:?}; {}", rerun_hint(seed));
    assert!(
        under_fault >= kills / 2,
        "{under_fault} of {kills} hit a test under a fault: {in_force:?}; {}",
        rerun_hint(seed)
    );

    // Some faults may have no receipt on a busy machine.
    assert!(in_force.len() >= FAULTS.len() - 2, "kinds that were in force: {in_force:?}; {}", rerun_hint(seed));
    Ok(())
}

/// Executes plans until none is left. Returns the faults that were in force at each kill.
fn kill_all(left: &Mutex<impl Iterator<Item = Plan>>) -> Result<Vec<Vec<String>>, String> {
    let next = || left.lock().expect("no holder panics").next();
    let mut hits = Vec::new();
    while let Some(plan) = next() {
        hits.push(execute_plan(&plan).map_err(|error| format!("{plan:?}: {error}"))?);
    }
    Ok(hits)
}

fn execute_plan(plan: &Plan) -> Result<Vec<String>, String> {
    let folder = TempDir::new().map_err(|error| error.to_string())?;
    let [file, store, temporary] = ["test.toml", "store", "temporary"].map(|name| folder.path().join(name));
    let Plan { victim, moment, system, faults: [first, second] } = plan;
    let test = format!(
        "system = '{system}'\nworkload = 'register'\nnodes = 3\nconcurrency = 3\nseed = 1\ntime = '60s'\n\
         timeout = '1s'\nttl = '4s'\nrecovery = '30s'\n\
         [[script]]\nwhen = {{ at = '0s' }}\nfault = {{ {first} }}\nhold = '1m'\n\
         [[script]]\nwhen = {{ at = '200ms' }}\nfault = {{ {second} }}\nhold = '200ms'\n"
    );

    fs::write(&file, test).and_then(|()| fs::create_dir(&temporary)).map_err(|error| error.to_string())?;
    let mut command = grudge();
    command.env("TMPDIR", &temporary);

    let place = |path: &Path| path.to_string_lossy().into_owned();
    let part = part(command, &["test", &place(&file), "--store", &place(&store)], "killed");
    let history = store.join(format!("{system}-register/latest/history.csv"));
    match moment {
        Moment::Start(delay) => sleep(*delay),
        Moment::InForce(delay) => {
            // The second fault is not waited for: it may come before the first, and go between two looks.
            let is_first = |kind: &String| first.starts_with(kind.as_str());
            let came = || in_force(&history).is_some_and(|seen| seen.kinds.iter().any(is_first) || seen.tried == 2);
            if !wait_until(came) {
                return Err("no fault ever came".to_owned());
            }
            sleep(*delay);
        }
    }

    kill_and_check(*victim, part)?;
    let left: Vec<PathBuf> = fs::read_dir(&temporary).into_iter().flatten().flatten().map(|it| it.path()).collect();
    if !left.is_empty() {
        return Err(format!("files are left: {left:?}"));
    }

    Ok(in_force(&history).map(|seen| seen.kinds).unwrap_or_default())
}

/// The state of the faults at the end of a history.
#[derive(Default)]
struct FaultStates {
    /// The kinds that are in force.
    kinds: Vec<String>,
    /// The number of faults that have started, or failed to.
    tried: usize,
}

/// Reads a history whose last line may be torn. Returns `None` if there is no history yet.
fn in_force(history: &Path) -> Option<FaultStates> {
    let text = fs::read_to_string(history).ok()?;
    let mut seen = FaultStates::default();
    let mut stopped = Vec::new();
    for line in text.split_inclusive('\n').filter_map(|line| line.strip_suffix('\n')) {
        let words: Vec<&str> = line.split(',').collect();
        let [_, _, "nemesis", kind, what, ..] = words.as_slice() else { continue };

        match (*kind, what.split_once('-')) {
            ("ok", Some(("start", fault))) => {
                seen.kinds.push(fault.to_owned());
                seen.tried += 1;
            }
            ("fail", Some(("start", _))) => seen.tried += 1,
            ("invoke", Some(("stop", fault))) => stopped.push(fault),
            _ => {}
        }
    }

    // A fault may be stopped before the row with the receipt of its start is written.
    for fault in stopped {
        if let Some(place) = seen.kinds.iter().position(|kind| kind == fault) {
            seen.kinds.swap_remove(place);
        }
    }

    Some(seen)
}

/// No process may hang on a disk whose layer is gone, whichever process is killed and whenever.
fn killed_under_disk_faults() -> Result<(), Failed> {
    if refused_here() {
        return Ok(());
    }

    let seed = seed()?;
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let script = "[[script]]\nwhen = { at = '300ms' }\nhold = '1m'\n\
                  fault = { disk = { targets = 'all', trouble = { slow = '900ms' } } }\n\
                  [[script]]\nwhen = { previous = '1s' }\nhold = '300ms'\nfault = { power = 'all' }\n";
    let head = "system = 'raft'\nworkload = 'register'\nnodes = 3\nconcurrency = 6\nseed = 1\ntime = '60s'\n\
                timeout = '1s'\nttl = '4s'\nrecovery = '30s'\n";
    let file = tempfile::NamedTempFile::with_suffix(".toml")?;

    fs::write(&file, format!("{head}{script}"))?;
    let arguments = ["test", &*file.path().to_string_lossy(), "--store", "{dir}"];
    for victim in VICTIMS.into_iter().cycle().take(scaled(3, 9)) {
        let delay = Duration::from_millis(rng.random_range(100..4500));
        kill_after(victim, delay, grudge(), &arguments)
            .map_err(|error| format!("{victim:?} killed after {delay:?}: {error}; {}", rerun_hint(seed)))?;
    }

    Ok(())
}

// ---- one kill

fn seed() -> Result<u64, Failed> {
    match std::env::var("GRUDGE_SEED") {
        Ok(seed) => Ok(seed.parse()?),
        Err(_) => Ok(u64::from(std::process::id())),
    }
}

fn rerun_hint(seed: u64) -> String {
    format!("again: GRUDGE_SEED={seed} cargo test -p grudge --test isolated sandbox::nothing_is_left")
}

/// Starts a part and kills one of its processes after a delay. Fails with a list of the leaks.
fn kill_after(victim: Victim, delay: Duration, command: Command, arguments: &[&str]) -> Result<(), String> {
    let before = Host::now();
    let part = part(command, arguments, "killed");
    sleep(delay);
    kill_and_check(victim, part)?;
    let changed = Host::now().changed_since(&before);
    if changed.is_empty() { Ok(()) } else { Err(format!("the host has changed: {changed:?}")) }
}

/// Kills one of a part's processes. Fails with the processes or namespaces that are left.
fn kill_and_check(victim: Victim, mut part: Part) -> Result<(), String> {
    let caller = part.caller();
    let init = children(caller).first().copied();
    let harness = init.and_then(|init| children(init).first().copied());
    let held = hold_namespaces(&marked(&part.mark));
    let target = match victim {
        Victim::Caller => Some(caller),
        Victim::Init => init,
        Victim::Harness => harness,
    };

    kill(target.unwrap_or(caller), Signal::SIGKILL).map_err(|error| error.to_string())?;
    if !wait_until(|| marked(&part.mark).is_empty()) {
        return Err(format!("processes are left: {:?}", marked(&part.mark)));
    }

    part.child.wait().map_err(|error| error.to_string())?;
    let left = || namespaces(&all_pids()).into_iter().filter(|name| held.contains_key(name)).collect::<Vec<_>>();
    if !wait_until(|| left().is_empty()) {
        return Err(format!("namespaces are left: {:?}", left()));
    }

    drop(held);
    Ok(())
}
