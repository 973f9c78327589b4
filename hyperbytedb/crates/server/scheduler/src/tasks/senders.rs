//! Lets the runs of senders end before the node stops. One that is cut off sends everything again after the start.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;

const STOP_GRACE: Duration = Duration::from_secs(5);

/// Held from the start of a run until its end is stored.
pub(super) type SenderPermit = watch::Receiver<()>;

/// The runs of senders that are in progress.
pub struct RunningSenders {
    /// Closes when the last permit is dropped.
    channel: watch::Sender<()>,
    /// `None` once the node is stopping.
    permit: Mutex<Option<SenderPermit>>,
}

impl Default for RunningSenders {
    fn default() -> Self {
        let (channel, permit) = watch::channel(());
        Self {
            channel,
            permit: Mutex::new(Some(permit)),
        }
    }
}

impl RunningSenders {
    /// Returns `None` if the node is stopping.
    pub(super) fn admit(&self) -> Option<SenderPermit> {
        self.permit.lock().clone()
    }

    /// Admits no further runs, and gives those in progress five seconds. The scheduler must go on meanwhile.
    pub async fn finish(&self) {
        *self.permit.lock() = None;
        if self.channel.is_closed() {
            return;
        }

        tracing::info!("stopping: finishing the runs of senders");
        if tokio::time::timeout(STOP_GRACE, self.channel.closed())
            .await
            .is_err()
        {
            let runs = self.channel.receiver_count();
            tracing::warn!(
                runs,
                "abandoning runs of senders; they will send their requests again"
            );
        }
    }
}
