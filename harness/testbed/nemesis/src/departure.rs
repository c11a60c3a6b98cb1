//! The moment at which a run leaves its test: all faults end there, and no further one begins. An explanation asks by that
//! whether a violation could still be avoided.

use futures::future::BoxFuture;
use grudge_cluster::fault::Fault;
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// Is told the beginning of the run, and waits for that moment. Returns the crash that nodes get there, if any.
pub type Departure = Box<dyn FnOnce(Instant) -> BoxFuture<'static, Option<LastCrash>> + Send>;

/// The crash at a departure.
pub struct LastCrash {
    pub fault: Fault,
    /// Decides in place of the test's seed what a loss of power takes.
    pub seed: u64,
}

/// A departure that may still come. It waits in a task of its own, so that no work of the nemesis delays it.
pub(crate) struct PendingDeparture(Option<JoinHandle<Option<LastCrash>>>);

impl PendingDeparture {
    pub(crate) fn new(departure: Option<Departure>, start: Instant) -> PendingDeparture {
        PendingDeparture(departure.map(|departure| tokio::spawn(departure(start))))
    }

    /// Waits for it, and returns its crash. Never returns if there is none to come.
    pub(crate) async fn come(&mut self) -> Option<LastCrash> {
        let Some(task) = &mut self.0 else { return std::future::pending().await };

        let crash = task.await.expect("a departure does not panic");
        self.0 = None;
        crash
    }
}
