//! The episode that crashes a node at one file operation.
//!
//! Most defects of recovery need just one crash, between two particular calls: Pillai et al., "All File Systems Are Not
//! Created Equal", 2014. In a cluster, the other nodes mostly repair what that node has lost, unless its copy is the only
//! one in the next quorum. A call that fails can do harm that only a later crash shows: Rebello et al., "Can Applications
//! Recover from fsync Failures?", 2020.
//!
//! So a node can be made to decide the quorum: a minority is down before the crash, and afterwards only that minority
//! and the crashed node come back for a while. At a frequent call, a node is also crashed while it catches up. Some
//! attempts first hold the call for up to 300 ms, so that the node's other threads get ahead.
//!
//! After a full disk or a failed fsync, all nodes crash after a random delay. A frequent call is also made to fail at the
//! followers, and to keep failing until that crash.

use std::fmt;
use std::time::Duration;

use grudge_cluster::cluster::FileStop;
use grudge_cluster::fault::{DiskDefect, DiskFault, Fault, FaultKind, PartitionFault, PartitionShape, Targets};
use grudge_linux::disk::{FileCall, FileEvent};
use rand::seq::{IndexedRandom, SliceRandom};

use super::cues::Occasion;
use super::sketch::{SHORT_DOWNTIME, Sketch, Wait, named};
use super::{Approach, log_uniform, rounded};
use crate::Trigger;

/// The longest time for which a call is held before its crash. A busy machine delays a thread for as long.
const MAX_STALL: Duration = Duration::from_millis(300);
/// The most writes or fsyncs that a node may make before it is crashed in its catch-up. The first belong to its start.
const MAX_CALLS_IN_CATCH_UP: u64 = 16;

/// A crash at a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CrashPoint {
    pub event: FileEvent,
    pub accident: Accident,
    /// Set if the node is the only one in both the quorum before the crash and that after it. That needs an odd number
    /// of nodes, and at least three.
    pub decides_quorum: bool,
}

impl CrashPoint {
    /// Returns true at the calls between which a crash at a random time mostly comes, unlike those that replace a file.
    pub fn is_at_common_call(&self) -> bool {
        matches!(self.event.call, FileCall::Write | FileCall::Fsync)
    }
}

/// What happens at the call of a crash point.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Accident {
    /// Its node crashes, by one of [`FaultKind::CRASHES`].
    Crash(FaultKind),
    /// The call fails, and all nodes crash later.
    Error(ErrorForm),
}

/// The ways in which a call fails. Only one that nodes make all the time has all of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorForm {
    /// It soon works again, so that the node builds on what the error has left.
    Brief,
    /// The same at the followers, whose writes mostly take another way through the code than those of the leader.
    AtFollowers,
    /// It fails until the crash, since the next write of a key would hide that the last one was lost.
    Lasting,
}

impl Accident {
    /// Returns the kind of the fault at the call.
    pub fn kind(self) -> FaultKind {
        match self {
            Accident::Crash(kind) => kind,
            Accident::Error(_) => FaultKind::Disk,
        }
    }
}

/// The way in which an episode gets to the call of a crash point.
#[derive(Clone, Copy, Debug)]
pub struct WayToCall<'a> {
    pub route: Route<'a>,
    /// The usual time from one such call of a node to its next.
    pub interval: Duration,
    pub manner: Manner,
}

/// The faults that make a node come to a call.
#[derive(Clone, Copy, Debug)]
pub enum Route<'a> {
    /// Any fault that causes this occasion.
    Occasion(Occasion),
    /// A restart right after the last episode. That costs little, since few operations are served in between.
    QuickRestart,
    /// The node catches up with the others. It then makes its routine calls from other code, and in another order.
    CatchUp,
    /// Those that have led to it in an earlier run. They leave no choice of the node, nor of the quorum.
    Approach(&'a Approach),
}

/// The ways in which a node is hit at a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Manner {
    /// A node is chosen beforehand, and its other threads go on while its call is held for a moment.
    Lingering,
    /// The first node that makes the call crashes at once. Some calls are made in one role only.
    Sudden,
    /// The clients go away at the call, and all nodes crash so much later. A system that may lose its latest writes
    /// has to have saved them by then.
    AfterLull(Duration),
}

/// Brings about the occasion on which nodes make a call, and crashes one that makes it.
pub(super) fn draw(sketch: &mut Sketch<'_>, point: &CrashPoint, mut way: WayToCall<'_>) {
    sketch.palette.scale = sketch.palette.scale.rounded();
    way.interval = rounded(way.interval);

    let mut others: Vec<String> = (1..=sketch.palette.nodes).map(|id| format!("n{id}")).collect();
    others.shuffle(sketch.rng);
    let node = others.pop().expect("a cluster has a node");

    let outage = mildest_crash(sketch);
    if point.decides_quorum {
        let minority = sketch.fault_on(outage, &Targets::Nodes(others[..others.len() / 2].to_vec()));
        sketch.push(Trigger::Calm(sketch.recovery()).into(), minority, Duration::ZERO);
    }

    let call = lead_to_call(sketch, point, way, &node);
    match point.accident {
        Accident::Error(form) => fail(sketch, point.event.call, call, form),
        Accident::Crash(kind) => crash(sketch, kind, call, way, &node),
    }

    if point.decides_quorum {
        // `all` are those that still run. They stay down while the others elect a leader and serve.
        let rest = sketch.fault_on(outage, &Targets::All);
        sketch.push(Wait::AT_ONCE, rest, 3 * sketch.recovery());
        sketch.end_after_progress();

        let longest_waits = sketch.steps.iter().map(|step| step.within.unwrap_or(MAX_STALL)).sum();
        sketch.steps[0].hold = Some(longest_waits);
        sketch.end_with_last_step(0, Duration::ZERO);
    }
}

/// Adds the faults that lead to a call, if it needs any. Returns the wait for that call.
fn lead_to_call(sketch: &mut Sketch<'_>, point: &CrashPoint, way: WayToCall<'_>, node: &str) -> Wait {
    // A frequent call passes a few times, so that the cluster has done some work in its present state.
    let calls_in_election = sketch.palette.scale.election.div_duration_f64(way.interval) as u64;
    let passed = match way.route {
        Route::Occasion(Occasion::Calm) => calls_in_election,
        Route::CatchUp if point.is_at_common_call() && calls_in_election > 0 => {
            log_uniform(sketch.rng, 1, calls_in_election.min(MAX_CALLS_IN_CATCH_UP))
        }
        _ => 0,
    };
    let is_chosen = way.manner == Manner::Lingering || matches!(way.route, Route::CatchUp);
    let only_node = is_chosen.then(|| node.to_owned());
    let call = Trigger::File(FileStop { event: point.event.clone(), node: only_node, nth: 1 + passed });

    let occasion = match way.route {
        Route::Occasion(occasion) => occasion,
        Route::Approach(approach) => {
            sketch.steps.clone_from(&approach.steps);
            return sketch.wait_for(call, rounded(approach.wait));
        }
        Route::CatchUp => {
            sketch.leave_behind(node, mildest_crash(sketch));
            return sketch.wait_for(call, 2 * (way.interval + sketch.recovery()));
        }
        Route::QuickRestart => {
            let crash = sketch.fault_on(mildest_crash(sketch), &named(node));
            sketch.push(Trigger::Calm(SHORT_DOWNTIME).into(), crash, SHORT_DOWNTIME);
            return sketch.wait_for(call, SHORT_DOWNTIME);
        }
    };

    let patience = 2 * (way.interval + sketch.recovery());
    match cause(sketch, occasion, node) {
        Some((fault, hold)) => {
            let opening = if point.decides_quorum { sketch.progress() } else { sketch.timed_opening() };
            sketch.push(opening, fault, hold);
            sketch.wait_for(call, hold + patience)
        }
        None if point.decides_quorum => sketch.wait_for(call, patience),
        None => sketch.opening_with(call, patience),
    }
}

/// Returns the kind of crash for nodes that are to lose nothing by it.
fn mildest_crash(sketch: &Sketch<'_>) -> FaultKind {
    if sketch.has(FaultKind::Kill) { FaultKind::Kill } else { FaultKind::Power }
}

/// Lets a call fail. Later all nodes have to start from their disks.
fn fail(sketch: &mut Sketch<'_>, kind: FileCall, call: Wait, form: ErrorForm) {
    let lasts = form == ErrorForm::Lasting;

    // What an error has left undone may be fixed by the next chore, or become harmful only by that.
    let delay = SHORT_DOWNTIME + sketch.time(sketch.recovery(), if lasts { 100 } else { 20 }, 300);

    // A full disk is the more common error, but spares the routine writes into blocks that a file has already.
    let trouble = match kind {
        FileCall::Fsync => DiskDefect::FsyncError,
        _ if lasts || sketch.chance(50) => DiskDefect::WriteError,
        _ => DiskDefect::Full,
    };
    let (targets, hold) = match form {
        ErrorForm::Brief => (Targets::AtTrigger, SHORT_DOWNTIME),
        ErrorForm::AtFollowers => (Targets::Followers, delay / 4),
        ErrorForm::Lasting => (Targets::AtTrigger, delay + SHORT_DOWNTIME / 2),
    };
    sketch.push(call, DiskFault { targets, trouble }.into(), hold);

    // What an fsync has failed to save stays in the page cache until the power fails.
    let needs_power = kind == FileCall::Fsync && sketch.has(FaultKind::Power);
    let crash = sketch.fault_on(if needs_power { FaultKind::Power } else { mildest_crash(sketch) }, &Targets::All);
    sketch.push(Trigger::Previous(delay).into(), crash, SHORT_DOWNTIME);
}

fn crash(sketch: &mut Sketch<'_>, kind: FaultKind, call: Wait, way: WayToCall<'_>, node: &str) {
    let downtime = match way.route {
        Route::Occasion(_) => sketch.palette.scale.election / 2,
        Route::QuickRestart | Route::CatchUp | Route::Approach(_) => SHORT_DOWNTIME,
    };

    match way.manner {
        Manner::Sudden => {
            let crash = sketch.fault_on(kind, &Targets::AtTrigger);
            return sketch.push(call, crash, downtime);
        }
        Manner::AfterLull(lull) => {
            sketch.push(call, PartitionFault(PartitionShape::AllFromClients).into(), lull + SHORT_DOWNTIME);

            let crash = sketch.fault_on(kind, &Targets::All);
            return sketch.push(Trigger::Previous(lull).into(), crash, downtime);
        }
        Manner::Lingering => {}
    }

    let stall = sketch.fault_on(FaultKind::Stall, &Targets::AtTrigger);
    sketch.push(call, stall, sketch.recovery() + MAX_STALL);

    let crash = sketch.fault_on(kind, &named(node));
    sketch.push(Trigger::Previous(downtime.min(MAX_STALL)).into(), crash, downtime);
    sketch.end_with_last_step(sketch.steps.len() - 2, Duration::ZERO);
}

/// Draws a fault that leads to an occasion at a node, with its duration. Returns none if a healthy cluster has to do.
fn cause(sketch: &mut Sketch<'_>, occasion: Occasion, node: &str) -> Option<(Fault, Duration)> {
    let targets = if occasion == Occasion::Loss { sketch.targets(&[(Targets::Leader, 1)]) } else { named(node) };
    let kind = match occasion {
        Occasion::Calm => return None,
        Occasion::Action => {
            let procedure = *sketch.procedures().choose(sketch.rng)?;
            return Some((sketch.fault_of(procedure), sketch.brief()));
        }
        Occasion::Restart => sketch.outage_among(|kind| kind.about().keeps_down)?,
        Occasion::Rejoin | Occasion::Loss => sketch.outage_kind(&targets)?,
    };
    Some((sketch.fault_on(kind, &targets), sketch.hold()))
}

impl fmt::Display for CrashPoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let node = if self.decides_quorum { "the node that decides the quorum" } else { "a node" };
        match self.accident {
            Accident::Crash(kind) => write!(f, "{kind}")?,
            Accident::Error(ErrorForm::Brief) => f.write_str("disk error")?,
            Accident::Error(ErrorForm::AtFollowers) => f.write_str("disk error at the followers")?,
            Accident::Error(ErrorForm::Lasting) => f.write_str("lasting disk error")?,
        }
        write!(f, " when {node} {}", self.event)
    }
}
