//! Bounds the number and the duration of blocking calls, so that a location that hangs cannot use up the node's threads.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Semaphore;

use super::CatalogError;

pub(super) struct BlockingCalls {
    permits: Arc<Semaphore>,
    timeout: Duration,
}

impl BlockingCalls {
    pub fn new(max_concurrent: usize, timeout: Duration) -> Self {
        Self {
            permits: Arc::new(Semaphore::new(max_concurrent)),
            timeout,
        }
    }

    /// Runs `call` on a blocking thread. A call cannot be interrupted, so it keeps its permit after a timeout.
    pub async fn run<T: Send + 'static>(
        &self,
        call: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, CatalogError> {
        let outcome = async {
            let permit = self.permits.clone().acquire_owned().await.ok()?;
            let task = tokio::task::spawn_blocking(move || {
                let _permit = permit;
                call()
            });
            task.await.ok()
        };
        match tokio::time::timeout(self.timeout, outcome).await {
            // Without a result, the call has panicked or the node is stopping.
            Ok(result) => result.ok_or(CatalogError::Unreadable { cause: None }),
            Err(_) => Err(CatalogError::Timeout(self.timeout)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn hanging_call_times_out_and_keeps_its_permit_until_it_returns() {
        let mut calls = BlockingCalls::new(1, Duration::from_millis(10));
        let (release, released) = std::sync::mpsc::channel();
        let hanging = calls.run(move || released.recv()).await;
        assert!(matches!(hanging, Err(CatalogError::Timeout(_))));
        let queued = calls.run(|| ()).await;
        assert!(matches!(queued, Err(CatalogError::Timeout(_))));

        release.send(()).unwrap();
        calls.timeout = Duration::from_secs(60);
        assert_eq!(calls.run(|| 7).await.unwrap(), 7);
    }
}
