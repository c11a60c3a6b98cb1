//! Requests to stop a run early, from Ctrl-C or from the harness itself.

use std::future::poll_fn;
use std::io;
use std::task::Poll;

use grudge_linux::sandbox::{STOP_SIGNALS, heeded_signals};
use grudge_linux::tasks;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

/// Sends a request to stop to each [`Stop`] that was made from it.
#[derive(Clone, Debug)]
pub struct Stopper(watch::Sender<bool>);

/// Receives a request to stop.
#[derive(Clone, Debug)]
pub struct Stop(watch::Receiver<bool>);

/// Creates a connected pair. A stopper that is dropped sends no request.
#[must_use]
pub fn pair() -> (Stopper, Stop) {
    let (sender, receiver) = watch::channel(false);
    (Stopper(sender), Stop(receiver))
}

impl Stopper {
    /// Sends the request.
    pub fn stop(&self) {
        self.0.send_replace(true);
    }
}

impl Stop {
    /// Returns one that is never requested.
    #[must_use]
    pub fn never() -> Stop {
        pair().1
    }

    /// Returns true if the request was sent.
    #[must_use]
    pub fn requested(&self) -> bool {
        *self.0.borrow()
    }

    /// Passes the request on to another stopper when it comes.
    pub fn forward(&self, to: Stopper) {
        let mut stop = self.clone();
        tasks::spawn(async move {
            tokio::select! {
                () = stop.wait() => to.stop(),
                () = to.0.closed() => {}
            }
        });
    }

    /// Waits for the request; forever if the stopper was dropped.
    pub async fn wait(&mut self) {
        if self.0.wait_for(|requested| *requested).await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

/// Turns SIGINT (Ctrl-C) and SIGTERM into a request to stop, except for those that this program was started to ignore.
///
/// # Errors
/// The signals cannot be caught.
pub fn on_signals(stopper: Stopper) -> io::Result<()> {
    let heeded = heeded_signals()?;
    let mut caught = Vec::new();
    for number in STOP_SIGNALS {
        // Programs that this one starts must find none of these signals ignored, since they are to end on request.
        let signals = signal(SignalKind::from_raw(number as i32))?;
        if heeded.contains(&number) {
            caught.push(signals);
        }
    }

    tasks::spawn(async move {
        poll_fn(|context| {
            let is_requested = caught.iter_mut().any(|signals| signals.poll_recv(context).is_ready());
            if is_requested { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;

        tracing::warn!("stopping: healing faults, stopping the cluster; the history is kept");
        stopper.stop();
    });
    Ok(())
}
