//! Handles signals that ask the process to stop.

use std::sync::OnceLock;

use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

static RECEIVED: OnceLock<watch::Sender<bool>> = OnceLock::new();

/// Returns true if a signal has arrived since the first call of [`wait_for_signal`].
#[must_use]
pub fn has_received_signal() -> bool {
    RECEIVED.get().is_some_and(|received| *received.borrow())
}

/// Returns a future that waits for SIGTERM or SIGINT.
///
/// From the first call on, these signals no longer end the process, and Tokio cannot undo that. So a signal is
/// remembered: one that arrives while nobody waits ends the next wait.
pub fn wait_for_signal() -> impl Future<Output = ()> {
    let mut received = RECEIVED.get_or_init(install_handlers).subscribe();
    async move {
        // The sender is never dropped, so this cannot fail.
        let _ = received.wait_for(|&received| received).await;
    }
}

fn install_handlers() -> watch::Sender<bool> {
    let received = watch::Sender::new(false);
    for kind in [SignalKind::terminate(), SignalKind::interrupt()] {
        match signal(kind) {
            Ok(mut signal) => {
                let received = received.clone();
                tokio::spawn(async move {
                    signal.recv().await;
                    received.send_replace(true);
                });
            }
            Err(error) => tracing::warn!(%error, "cannot wait for a signal"),
        }
    }
    received
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rustix::process::{Signal, getpid, kill_process};
    use tokio::time::timeout;

    use super::*;

    #[tokio::test]
    async fn signal_between_two_waits_ends_the_second() {
        assert!(timeout(Duration::ZERO, wait_for_signal()).await.is_err());
        let mut delivery = signal(SignalKind::terminate()).unwrap();
        kill_process(getpid(), Signal::TERM).unwrap();
        delivery.recv().await;
        let second = timeout(Duration::from_secs(60), wait_for_signal());
        assert!(second.await.is_ok());
    }
}
