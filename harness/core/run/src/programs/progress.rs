//! How far a simulation of programs has come. Its history is read from outside, which nothing in the world can notice.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::path::Path;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use grudge_testbed::console::status::TICK;

/// The end of a history in which its last event is looked for.
const TAIL_BYTES: u64 = 16 << 10;

/// Does some work, and meanwhile tells `on_time` the time of the last event of a history.
pub(super) fn watch<T>(history: &Path, on_time: &(dyn Fn(Duration) + Sync), work: impl FnOnce() -> T) -> T {
    thread::scope(|scope| {
        let (_working, ended) = mpsc::channel::<()>();

        // A run can do without its progress.
        let _ = thread::Builder::new().spawn_scoped(scope, move || {
            while ended.recv_timeout(TICK) == Err(RecvTimeoutError::Timeout) {
                if let Some(time) = last_time(history) {
                    on_time(time);
                }
            }
        });
        work()
    })
}

fn last_time(history: &Path) -> Option<Duration> {
    let mut file = File::open(history).ok()?;
    let length = file.metadata().ok()?.len();
    file.seek(SeekFrom::Start(length.saturating_sub(TAIL_BYTES))).ok()?;

    let mut tail = Vec::new();
    file.read_to_end(&mut tail).ok()?;

    // The first line and the last may be cut. A row begins with its index and its time.
    let tail = String::from_utf8_lossy(&tail);
    let (whole_lines, _) = tail.split_once('\n')?.1.rsplit_once('\n')?;
    whole_lines.lines().rev().find_map(|row| row.split(',').nth(1)?.parse().ok()).map(Duration::from_nanos)
}
