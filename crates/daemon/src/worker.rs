//! Periodic background work that runs until the process stops. A worker that panics is reported.

use std::future::Future;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::task::JoinSet;

/// A task that repeats.
pub trait Worker: Send + 'static {
    /// The worker's name in `/health`.
    const NAME: &'static str;

    /// Runs one iteration. It may be cancelled at any await point.
    fn run_once(&mut self) -> impl Future<Output = ()> + Send;

    /// Waits until the next iteration is due.
    fn wait_until_due(&mut self) -> impl Future<Output = ()> + Send;
}

/// The names of workers that panicked. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct PanickedWorkers(Arc<Mutex<Vec<&'static str>>>);

impl PanickedWorkers {
    /// The first worker that panicked.
    #[must_use]
    pub fn first(&self) -> Option<&'static str> {
        self.0.lock().first().copied()
    }
}

/// Records the panic of its worker.
struct PanicGuard {
    name: &'static str,
    panicked: PanickedWorkers,
}

impl Drop for PanicGuard {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.panicked.0.lock().push(self.name);
        }
    }
}

/// The running workers. Dropping this aborts them.
#[derive(Debug, Default)]
pub struct Workers {
    tasks: JoinSet<()>,
    panicked: PanickedWorkers,
}

impl Workers {
    /// Starts a worker; its first iteration begins at once.
    pub fn start<W: Worker>(&mut self, mut worker: W) {
        let panicked = self.panicked.clone();
        self.tasks.spawn(async move {
            let name = W::NAME;
            let _on_panic = PanicGuard { name, panicked };
            loop {
                worker.run_once().await;
                worker.wait_until_due().await;
            }
        });
    }

    /// The workers that panicked.
    #[must_use]
    pub fn panicked(&self) -> PanickedWorkers {
        self.panicked.clone()
    }

    /// Stops all workers and waits for them to exit.
    pub async fn stop(mut self) {
        self.tasks.shutdown().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::sync::mpsc;

    struct HealthyWorker(mpsc::UnboundedSender<()>);

    impl Worker for HealthyWorker {
        const NAME: &'static str = "healthy";

        async fn run_once(&mut self) {
            let _ignored = self.0.send(());
        }

        async fn wait_until_due(&mut self) {
            tokio::task::yield_now().await;
        }
    }

    struct PanickingWorker {
        /// Closes when the worker dies.
        _alive: mpsc::UnboundedSender<()>,
    }

    impl Worker for PanickingWorker {
        const NAME: &'static str = "panicking";

        async fn run_once(&mut self) {
            tokio::task::yield_now().await;
            panic!("deliberate test panic");
        }

        async fn wait_until_due(&mut self) {}
    }

    #[tokio::test]
    async fn panic_is_reported_but_normal_stop_is_not() {
        let mut workers = Workers::default();
        let panicked = workers.panicked();
        let (sender, mut iterations) = mpsc::unbounded_channel();
        workers.start(HealthyWorker(sender));
        assert!(iterations.recv().await.is_some());
        assert!(iterations.recv().await.is_some());
        let (sender, mut alive) = mpsc::unbounded_channel();
        workers.start(PanickingWorker { _alive: sender });
        assert!(alive.recv().await.is_none());
        // The worker's fields are dropped before its name is recorded.
        while panicked.first().is_none() {
            tokio::task::yield_now().await;
        }
        assert_eq!(panicked.first(), Some("panicking"));
        workers.stop().await;
        while iterations.recv().await.is_some() {}
        assert_eq!(*panicked.0.lock(), ["panicking"]);
    }
}
