//! The pool of threads on which work is done side by side.
//!
//! Tasks are drawn and absorbed on the calling thread, and absorbed in the order in which they were drawn. So what
//! comes of them does not depend on the number of threads.

use std::collections::BTreeMap;
use std::panic::{self, AssertUnwindSafe};
use std::sync::{Mutex, mpsc};
use std::thread;
use std::time::Duration;

use anyhow::Context;
use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::stop::{self, Stop, Stopper};

/// Interval between two questions whether the work is over, while no task ends.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A piece of work for any thread. It should end early once its [`Stop`] is requested.
pub(super) type Task<'a, T> = Box<dyn FnOnce(&Stop) -> T + Send + 'a>;

/// A source of tasks that takes their results.
pub(super) trait Work<'a, T> {
    /// Returns the next task; none if there is none for now, or the work is over. The work ends when no task is under
    /// way then.
    fn next(&mut self) -> Option<Task<'a, T>>;

    fn absorb(&mut self, result: T) -> Result<(), Failure>;

    /// Takes the result of a task that has been given up.
    fn absorb_late(&mut self, _result: T) -> Result<(), Failure> {
        Ok(())
    }

    /// Returns true if the tasks that are under way are no longer needed.
    fn is_over(&self) -> bool;
}

/// The settings of a pool. Its threads are started when they are needed, and end with the work.
pub(super) struct Pool {
    pub(super) threads: usize,
    /// No task is drawn while so many results wait for an earlier one.
    pub(super) max_waiting: usize,
    /// Set if the tasks that are under way are stopped when the work is over. Otherwise they are waited for.
    pub(super) gives_up_tasks: bool,
}

/// Something with its place in the order of the tasks.
struct Numbered<T> {
    number: usize,
    item: T,
}

/// Cuts tasks short when it is dropped.
struct StopOnDrop(Stopper);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.stop();
    }
}

impl Pool {
    pub(super) fn run<T: Send>(&self, work: &mut dyn Work<'_, T>) -> Result<(), Failure> {
        // A task can only be given up by another thread than its own.
        if self.threads > 1 || self.gives_up_tasks {
            return self.run_on_threads(work);
        }

        while let Some(task) = work.next() {
            work.absorb(task(&Stop::never()))?;
        }
        Ok(())
    }

    fn run_on_threads<T: Send>(&self, work: &mut dyn Work<'_, T>) -> Result<(), Failure> {
        let (task_sender, tasks) = mpsc::channel();
        let tasks = Mutex::new(tasks);
        let (result_sender, results) = mpsc::channel();
        let (stopper, stop) = stop::pair();

        thread::scope(|scope| {
            // The threads end when this is dropped, however the work ends.
            let task_sender = task_sender;
            let end_of_tasks = if self.gives_up_tasks { Some(StopOnDrop(stopper)) } else { None };

            let mut threads = 0;
            let mut drawn = 0;
            let mut absorbed = 0;
            let mut waiting = BTreeMap::new();

            loop {
                let running = drawn - absorbed - waiting.len();
                let has_room = running < self.threads && waiting.len() < self.max_waiting;

                // Threads get their tasks first, so that none is idle while a result is absorbed. But a task that is worth
                // giving up is not begun before a result that may make it needless.
                let absorbs_first = self.gives_up_tasks && waiting.contains_key(&absorbed);
                if has_room
                    && !absorbs_first
                    && let Some(task) = work.next()
                {
                    if threads == running {
                        thread::Builder::new()
                            .spawn_scoped(scope, || serve(&tasks, &result_sender, &stop))
                            .context("cannot start threads: is there a limit on processes (ulimit -u)?")?;
                        threads += 1;
                    }

                    task_sender
                        .send(Numbered { number: drawn, item: task })
                        .expect("the receiver outlives the threads");
                    drawn += 1;
                } else if let Some(result) = waiting.remove(&absorbed) {
                    absorbed += 1;
                    absorb(work, result)?;
                    if work.is_over() {
                        break;
                    }
                } else if running > 0 {
                    match results.recv_timeout(POLL_INTERVAL) {
                        Ok(Numbered { number, item }) => drop(waiting.insert(number, item)),
                        Err(_) if self.gives_up_tasks && work.is_over() => {
                            for result in std::mem::take(&mut waiting).into_values() {
                                absorbed += 1;
                                absorb(work, result)?;
                            }
                            break;
                        }
                        Err(_) => {}
                    }
                } else {
                    break;
                }
            }

            // A task that is given up may have found something by then.
            let Some(end_of_tasks) = end_of_tasks else { return Ok(()) };
            drop(end_of_tasks);

            let running = drawn - absorbed - waiting.len();
            waiting.extend(results.iter().take(running).map(|Numbered { number, item }| (number, item)));
            waiting.into_values().try_for_each(|result| work.absorb_late(unwound(result)))
        })
    }
}

/// Runs tasks until there are no more. A panic is passed on to the calling thread, which would otherwise wait for ever.
fn serve<T>(
    tasks: &Mutex<mpsc::Receiver<Numbered<Task<'_, T>>>>,
    results: &mpsc::Sender<Numbered<thread::Result<T>>>,
    stop: &Stop,
) {
    loop {
        // The lock is released at the end of this statement, before the task runs.
        let next = tasks.lock().expect("no holder panics").recv();
        let Ok(Numbered { number, item: task }) = next else { return };

        let result = panic::catch_unwind(AssertUnwindSafe(|| task(stop)));
        results.send(Numbered { number, item: result }).expect("the receiver outlives the threads");
    }
}

fn absorb<T>(work: &mut dyn Work<'_, T>, result: thread::Result<T>) -> Result<(), Failure> {
    work.absorb(unwound(result))
}

fn unwound<T>(result: thread::Result<T>) -> T {
    result.unwrap_or_else(|panic| panic::resume_unwind(panic))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Work that is over with its first result.
    #[derive(Default)]
    struct OneResult {
        drawn: usize,
        is_over: bool,
    }

    impl<'a> Work<'a, ()> for OneResult {
        fn next(&mut self) -> Option<Task<'a, ()>> {
            self.drawn += 1;
            Some(Box::new(|_| ()))
        }

        fn absorb(&mut self, (): ()) -> Result<(), Failure> {
            self.is_over = true;
            Ok(())
        }

        fn is_over(&self) -> bool {
            self.is_over
        }
    }

    #[test]
    fn no_costly_task_begins_after_the_result_that_ends_the_work() {
        let mut work = OneResult::default();
        Pool { threads: 1, max_waiting: 16, gives_up_tasks: true }.run(&mut work).expect("nothing fails");
        assert_eq!(work.drawn, 1);
    }
}
