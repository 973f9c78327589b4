//! Clients that write continuously and remember the acknowledged writes.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use crate::{Client, setting};

/// How long a paced writer waits before each request.
const PAUSE: Duration = Duration::from_millis(20);

/// Threads that write numbered batches until they are stopped.
#[derive(Debug)]
pub struct WriterPool {
    shared: Arc<WriterState>,
    threads: Vec<JoinHandle<()>>,
}

#[derive(Debug, Default)]
struct WriterState {
    stopping: AtomicBool,
    is_paced: AtomicBool,
    next_batch: AtomicU64,
    results: Mutex<WriteResults>,
}

/// The results of all writes.
#[derive(Debug, Default, Clone)]
pub struct WriteResults {
    /// The numbers of the acknowledged batches.
    pub acknowledged: BTreeSet<u64>,
    /// The latencies of the acknowledged batches.
    pub latencies: Vec<Duration>,
    /// Responses other than 204, and requests without a response.
    pub failures: Vec<String>,
}

impl WriteResults {
    /// The latency of the given percentile.
    #[must_use]
    pub fn percentile(&self, percent: usize) -> Duration {
        let mut latencies = self.latencies.clone();
        latencies.sort_unstable();
        let index = (latencies.len() * percent / 100).min(latencies.len().saturating_sub(1));
        latencies.get(index).copied().unwrap_or_default()
    }
}

impl WriterPool {
    /// Starts `count` writers. Each starts with a different server and switches to the next one when a write fails.
    /// `lines` creates a batch from the writer's index and the batch number, which starts at 1.
    #[must_use]
    pub fn start(
        count: usize,
        urls: &[String],
        database: &str,
        lines: impl Fn(usize, u64) -> String + Send + Sync + Clone + 'static,
    ) -> Self {
        let shared = Arc::new(WriterState::default());
        let threads = (0..count).map(|writer| {
            let (shared, lines) = (shared.clone(), lines.clone());
            let (urls, database) = (urls.to_vec(), database.to_string());
            thread::spawn(move || {
                let clients: Vec<Client> = urls.iter().map(|url| Client::new(url)).collect();
                let mut server = writer;
                while !shared.stopping.load(Ordering::SeqCst) {
                    if shared.is_paced.load(Ordering::SeqCst) {
                        thread::sleep(PAUSE);
                    }

                    let batch_number = shared.next_batch.fetch_add(1, Ordering::SeqCst) + 1;
                    let start = Instant::now();
                    let result = clients[server % clients.len()]
                        .try_write(&database, &lines(writer, batch_number));
                    let latency = start.elapsed();
                    let mut results = shared.results();
                    match result {
                        Ok(reply) if reply.status == 204 => {
                            results.acknowledged.insert(batch_number);
                            results.latencies.push(latency);
                            continue;
                        }
                        Ok(reply) => results.failures.push(reply.text()),
                        Err(error) => results.failures.push(error.to_string()),
                    }
                    server += 1;
                }
            })
        });
        Self {
            threads: threads.collect(),
            shared,
        }
    }

    /// Slows the writers down, except at full size. They would otherwise take all CPU time for as long as a fault
    /// lasts. This is not for a test whose fault must hit a write that is under way.
    #[must_use]
    pub fn paced(self) -> Self {
        let is_paced = setting::size(true, false);
        self.shared.is_paced.store(is_paced, Ordering::SeqCst);
        self
    }

    /// The number of batches acknowledged so far.
    #[must_use]
    pub fn acknowledged(&self) -> usize {
        self.shared.results().acknowledged.len()
    }

    /// Lets the writers continue for `duration`; panics if no batch is acknowledged during it.
    pub fn run_for(&self, duration: Duration) {
        let before = self.acknowledged();
        thread::sleep(duration);
        let after = self.acknowledged();
        assert!(
            after > before,
            "no write was acknowledged within {duration:?}"
        );
    }

    /// Stops the writers and returns the results.
    #[must_use]
    pub fn stop(mut self) -> WriteResults {
        self.shared.stopping.store(true, Ordering::SeqCst);
        for thread in self.threads.drain(..) {
            thread.join().expect("a writer");
        }
        self.shared.results().clone()
    }
}

impl WriterState {
    fn results(&self) -> std::sync::MutexGuard<'_, WriteResults> {
        self.results.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for WriterPool {
    fn drop(&mut self) {
        // Also stops the writers when the test fails.
        self.shared.stopping.store(true, Ordering::SeqCst);
    }
}
