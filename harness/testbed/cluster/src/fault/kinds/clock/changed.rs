//! An active clock fault: its beginning, and the programs that start while it lasts.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use futures::FutureExt;
use grudge_linux::clock::{ClockCommand, ClockReadOptions, ClockSettings, OffsetStarts, WholeNode};
use grudge_linux::tasks;
use tokio::time::sleep;

use super::healing::Healing;
use super::nodes::HeldNodes;
use super::programs::{AgreeingClocks, ClockCheck, Outcome, Programs, RunningProgram, programs, until_loaded};
use super::reading::{check_visible, time_to_show};
use super::waits::{WrongWallClock, time_out_while_active};
use crate::cluster::{Cluster, ClusterState, SharedState};
use crate::fault::active::{ActiveFault, Check};
use crate::fault::definition::{Injection, Site};
use crate::fault::recovery::Recovery;
use crate::fault::{Evidence, FaultError, Receipt};

/// Interval between two looks for programs that were started while clocks are wrong.
const FOLLOW_INTERVAL: Duration = Duration::from_millis(50);
/// A program whose clocks could not be changed so many times was missed by the fault.
const MAX_FAILED_CHANGES: usize = 3;

/// The clocks that an active fault has changed.
#[derive(Clone)]
pub(super) struct ChangedClocks {
    pub nodes: Vec<usize>,
    settings: ClockSettings,
    /// The beginning of the fault. Programs that are found later share it.
    since: Option<OffsetStarts>,
    /// The programs whose clocks are wrong.
    pub programs: Programs,
    /// The errors of programs whose clocks are still right.
    failures: BTreeMap<RunningProgram, Vec<FaultError>>,
    pub wall_clock: WrongWallClock,
    /// Set before the clocks are corrected.
    is_over: Arc<AtomicBool>,
}

/// Changes the clocks of these nodes at one moment.
pub(super) async fn change_clocks(nodes: &[usize], settings: ClockSettings, site: &mut Site<'_>) -> Injection {
    let mut clocks = ChangedClocks {
        nodes: nodes.to_vec(),
        settings,
        since: None,
        programs: Programs::new(),
        failures: BTreeMap::new(),
        wall_clock: WrongWallClock::new(settings.wall),
        is_over: Arc::default(),
    };

    let check = clocks.check(site.state, "");
    let mut held = HeldNodes::hold(site.state, nodes).await;
    let changed = clocks.change(&programs(site.state, nodes), &check, &mut held.whole).await;
    let first = match changed.and_then(|first| first.check().map(|()| first)) {
        Ok(first) if first.agreeing.is_empty() => {
            return Injection::refused(format!("no process of {} is running", site.state.joined_names(nodes)));
        }
        Ok(first) => first,
        Err(error) => return Injection::partial(clocks, Err(error)),
    };
    held.release_changed();

    tasks::spawn(follow_new_programs(site.cluster.shared(), site.id));
    if clocks.wall_clock.can_be_ahead() {
        tasks::spawn(time_out_while_active(site.cluster.shared(), site.id));
    }

    let names = site.state.names_of(nodes);
    let is_over = Arc::clone(&clocks.is_over);
    Injection::pending(clocks, async move {
        let shown = until_shown(first, &check, &is_over).await?;
        Ok(Receipt::new(names, Evidence::Clocks(shown.into_values().map(|clocks| clocks.reading).collect())))
    })
}

/// Returns readings that differ from true time. A drift or a strobe needs time for that, so it is read again. The first
/// readings, which include the parameters of the hook, stand for a program or a fault that ends before.
async fn until_shown(
    first: Outcome,
    check: &ClockCheck,
    is_over: &AtomicBool,
) -> Result<BTreeMap<RunningProgram, AgreeingClocks>, FaultError> {
    let all_visible = |outcome: &Outcome| {
        outcome.check()?;
        outcome.agreeing.values().try_for_each(|AgreeingClocks { seen, reading }| {
            check_visible(seen, &check.settings).map_err(|seen| check.unproven(&reading.node, &seen))
        })
    };

    let Some(look) = time_to_show(&check.settings) else { return all_visible(&first).map(|()| first.agreeing) };
    let programs = first.agreeing.keys().copied().collect();
    let later = check.send(&programs, ClockCommand::Read { since: first.since }, look).await?;

    let mut shown = first.agreeing;
    match all_visible(&later) {
        Ok(()) => shown.extend(later.agreeing),
        Err(_) if is_over.load(Ordering::SeqCst) => {}
        Err(error) => return Err(error),
    }
    Ok(shown)
}

impl ChangedClocks {
    /// Returns a check that clocks are as wrong as they should be. `when` ends the name of the fault in errors.
    fn check(&self, state: &ClusterState, when: &str) -> ClockCheck {
        let fault = format!("clock of {}{when}", state.joined_names(&self.nodes));
        ClockCheck { fault, names: state.names(), settings: self.settings }
    }

    /// Makes the clocks of these programs wrong, unless they have got that from their parent or their node.
    async fn change(
        &mut self,
        programs: &Programs,
        check: &ClockCheck,
        nodes: &mut Vec<WholeNode>,
    ) -> Result<Outcome, FaultError> {
        let turn = ClockCommand::Turn { dial: self.settings, since: self.since.map(|since| since.wall) };
        let outcome = check.send_with_nodes(programs, turn, ClockReadOptions::default(), nodes).await?;

        self.since.get_or_insert(outcome.since);
        self.wall_clock.note_change(&outcome);
        self.programs.extend(outcome.agreeing.keys());
        Ok(outcome)
    }

    /// Measures the clocks of programs that were started later, and changes those that their node has not.
    async fn join(&mut self, new: &Programs, check: &ClockCheck, state: &ClusterState) -> Result<Outcome, FaultError> {
        let _held = HeldNodes::hold(state, &self.nodes).await;
        self.change(new, check, &mut Vec::new()).await
    }

    /// Includes programs that were started later. One that fails is tried again at the next look.
    async fn include(&mut self, new: &Programs, state: &ClusterState) {
        let check = self.check(state, " (of a new process)");
        let failed = match self.join(new, &check, state).await {
            Ok(outcome) => outcome.failed,
            Err(error) => new.iter().map(|program| (*program, error.clone())).collect(),
        };

        for (program, error) in failed {
            tracing::debug!("{error}");
            self.failures.entry(program).or_default().push(error);
        }

        self.programs.retain(|program| !program.has_ended());
        self.failures.retain(|program, _| !self.programs.contains(program) && !program.has_ended());
    }
}

#[async_trait]
impl ActiveFault for ChangedClocks {
    async fn recover(self: Box<Self>, cluster: &Cluster, state: &mut ClusterState) -> Result<Recovery, FaultError> {
        self.is_over.store(true, Ordering::SeqCst);
        Healing::begin(self.nodes, self.wall_clock, cluster.shared(), state).await
    }

    fn may_end_unmeasured(&self) -> bool {
        true
    }

    fn check_lasted(&self, _: &Cluster, state: &ClusterState) -> Option<Check> {
        let read = ClockCommand::Read { since: self.since? };
        let check = self.check(state, " (at its end)");
        let programs = self.programs.clone();

        let mut missed = self.failures.iter().filter(|(program, _)| !program.has_ended());
        let missed = missed.find_map(|(_, errors)| errors.get(MAX_FAILED_CHANGES - 1).cloned());

        let lasted = async move {
            missed.map_or(Ok(()), Err)?;
            check.send(&programs, read, ClockReadOptions::default()).await?.check()
        };
        Some(lasted.boxed())
    }

    async fn reapply(&mut self, state: &ClusterState, nodes: &[usize]) -> Result<(), FaultError> {
        let again: Vec<usize> = self.nodes.iter().copied().filter(|node| nodes.contains(node)).collect();
        for node in &again {
            until_loaded(state, *node).await;
        }

        let check = self.check(state, " after a restart");
        self.join(&programs(state, &again), &check, state).await?.check()
    }
}

/// Includes the programs that nodes start during a clock fault, until that fault ends.
async fn follow_new_programs(cluster: SharedState, id: u64) {
    let mut seen = Programs::new();
    loop {
        sleep(FOLLOW_INTERVAL).await;
        let Ok(mut state) = cluster.lock().await else { return };
        let Some(clocks) = state.faults().find::<ChangedClocks>(id) else { return };

        // A program that ends at once, like a health check, is not worth a helper process.
        let new = &programs(&state, &clocks.nodes) - &clocks.programs;
        let lasting = &new & &seen;
        seen = new;
        if lasting.is_empty() {
            continue;
        }

        let mut clocks = clocks.clone();
        clocks.include(&lasting, &state).await;
        if let Some(old) = state.faults_mut().find_mut(id) {
            *old = clocks;
        }
    }
}
