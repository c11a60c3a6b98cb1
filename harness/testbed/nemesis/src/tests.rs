//! Tests of the driver for real processes against a slow cluster.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::future::BoxFuture;
use grudge_checkers_history::Kind;
use grudge_clients::worker::Overtime;
use grudge_cluster::cluster::Crash;
use grudge_cluster::fault::{Evidence, Fault, FaultError, InjectedFault, Receipt};
use grudge_console::stop;
use rand_chacha::ChaCha8Rng;
use tokio::sync::{Mutex, Semaphore, mpsc, watch};
use tokio::time::{Instant, sleep, timeout};

use super::{
    Backend, FailpointStop, FaultScheduler, Nemesis, NemesisEvent, NemesisReport, NemesisRow, NodeCondition, Step,
};

/// A backend on which a pause begins only after a kill has ended, and where a look for a condition needs the lock
/// that arming a failpoint needs, too.
struct SlowBackend {
    kills_ended: Semaphore,
    lock: Arc<Mutex<()>>,
}

#[async_trait]
impl Backend for SlowBackend {
    async fn start(&self, fault: &Fault, _: &mut ChaCha8Rng) -> Result<InjectedFault, FaultError> {
        if fault.kind().name() == "pause" {
            self.kills_ended.acquire().await.expect("it is never closed").forget();
        }
        Ok(InjectedFault { id: 1, fault: fault.clone(), receipt: receipt() })
    }

    async fn stop(&self, active: InjectedFault) -> Result<Receipt, FaultError> {
        if active.fault.kind().name() == "kill" {
            self.kills_ended.add_permits(1);
        }
        Ok(receipt())
    }

    async fn heal_all(&self) -> Result<Vec<Receipt>, FaultError> {
        Ok(Vec::new())
    }

    fn wait_for_condition(&self, _: &NodeCondition) -> BoxFuture<'static, String> {
        let lock = Arc::clone(&self.lock);
        Box::pin(async move {
            loop {
                let _held = lock.lock().await;
                sleep(Duration::from_millis(30)).await;
            }
        })
    }

    async fn arm(&self, _: &FailpointStop) -> Result<(), FaultError> {
        drop(self.lock.lock().await);
        Ok(())
    }

    fn crashes(&self) -> Vec<Crash> {
        Vec::new()
    }
}

fn receipt() -> Receipt {
    Receipt { nodes: Vec::new(), evidence: Evidence::Killed(Vec::new()), took: Duration::ZERO }
}

/// Plays a script for half a second, and returns the nemesis's report and its rows of the history.
async fn play(script: &str) -> (NemesisReport, Vec<NemesisEvent>) {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let script: toml::Table = script.parse().expect("a script");
    let script: Vec<Step> = script["step"].clone().try_into().expect("steps");

    let (rows, mut written) = mpsc::unbounded_channel();
    let (_acknowledge, acknowledged) = watch::channel(0);
    let (_stopper, stop) = stop::pair();
    let start = Instant::now();
    let nemesis = Nemesis {
        cluster: Arc::new(SlowBackend { kills_ended: Semaphore::new(0), lock: Arc::default() }),
        schedule: folder.path().join("schedule.toml"),
        seed: 1,
        rows,
        acknowledged,
        operations: super::OperationTriggers::default(),
        start,
        end: start + Duration::from_millis(500),
        overtime: Overtime::default(),
        on_missed_failover: None,
        stop,
    };

    let history = tokio::spawn(async move {
        let mut history = Vec::new();
        while let Some(row) = written.recv().await {
            let row: NemesisRow = row;
            // A nemesis that has ended needs no answer.
            let _ = row.written.send(start.elapsed());
            history.push(row.event);
        }

        history
    });

    let report = timeout(Duration::from_secs(60), nemesis.run(FaultScheduler::scripted(&script))).await;
    let report = report.expect("the nemesis does not hang").expect("the harness does not fail");
    (report, history.await.expect("no panic"))
}

/// Returns the phases that the fault with this number has completed.
fn completed(history: &[NemesisEvent], number: u64) -> Vec<&str> {
    let rows = history.iter().filter(|row| row.kind == Kind::Ok && row.value["fault"] == number);
    rows.map(|row| row.f.as_str()).collect()
}

#[tokio::test(start_paused = true)]
async fn a_slow_injection_does_not_delay_the_end_of_another_fault() {
    let script = r#"
        step = [
            { when = { at = "0s" }, fault = { kill = "one" }, hold = "50ms" },
            { when = { at = "0s" }, fault = { pause = "one" }, hold = "10ms" },
        ]"#;

    let (report, history) = play(script).await;
    assert_eq!(report.in_force, 2);
    assert_eq!(completed(&history, 1), ["start-kill", "stop-kill"]);
    assert_eq!(completed(&history, 2), ["start-pause", "stop-pause"]);
}

#[tokio::test(start_paused = true)]
async fn a_look_for_a_condition_does_not_block_the_next_step() {
    let script = r#"
        step = [
            { when = { log = "never" }, within = "50ms", fault = { kill = "here" } },
            { when = { point = "raft-voted" }, within = "50ms", fault = { kill = "here" } },
            { when = { previous = "0s" }, fault = { kill = "one" }, hold = "10ms" },
        ]"#;

    let (_, history) = play(script).await;
    assert_eq!(completed(&history, 3), ["start-kill", "stop-kill"]);
}
