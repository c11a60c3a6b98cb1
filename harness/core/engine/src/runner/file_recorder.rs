//! Records the nodes' file operations while a run goes on.

use std::convert::Infallible;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use grudge_checkers::history::csv::guard;
use grudge_testbed::nemesis::Backend;
use grudge_testbed::store::file_calls::FileCallRow;
use grudge_testbed::store::{self};
use tokio::time::{Instant, sleep};

/// Interval between two requests for the calls.
const READ_INTERVAL: Duration = Duration::from_millis(100);
/// A call is recorded up to this much after it was made: one interval, and the time that a request takes.
pub const RECORDING_DELAY: Duration = READ_INTERVAL.saturating_add(Duration::from_millis(10));

/// Writes the calls to the file at `path`, until the future is dropped.
pub(super) async fn record(cluster: &Arc<dyn Backend>, path: &Path, start: Instant) -> Result<Infallible> {
    let advice = || format!("cannot write {}: {}", path.display(), store::ADVICE);
    let mut file = csv::Writer::from_path(path).with_context(advice)?;

    loop {
        // In a task, a request is completed even if the run ends meanwhile, so no answer of a disk is left unread.
        let cluster = Arc::clone(cluster);
        let rows = grudge_linux::tasks::spawn(async move { cluster.file_calls().await }).await?;

        let time = u64::try_from(start.elapsed().as_nanos()).unwrap_or(u64::MAX);
        for row in rows {
            file.serialize(FileCallRow { time, file: guard(&row.file).into_owned(), ..row }).with_context(advice)?;
        }

        file.flush().with_context(advice)?;
        sleep(READ_INTERVAL).await;
    }
}
