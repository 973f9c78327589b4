//! Turns deliveries on, and notices dropped subscriptions and renames in policies that receive no more writes.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use certificates::{ClientTlsFiles, PemContents, TlsError};
use daemon::worker::Worker;

use super::Subscriber;
use super::registry::DeliveryRegistry;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The limits of deliveries.
#[derive(Debug, Clone)]
pub struct DeliverySettings {
    /// The maximum size of a backlog in bytes.
    pub max_buffer_bytes: usize,
    /// The maximum time that points wait for an unreachable destination.
    pub max_buffer_age: Duration,
    /// The time limit for a response.
    pub timeout: Duration,
    /// A file with CA certificates for `https`. Defaults to those of the system.
    pub ca_file: Option<PathBuf>,
}

/// The worker that keeps idle deliveries in line with the schema. Deliveries outlive it, until
/// [`Subscriber::shut_down`].
pub struct DeliveryWorker(Subscriber);

impl DeliveryWorker {
    /// Turns deliveries on. Call it before the first write.
    ///
    /// # Errors
    /// When the file with CA certificates cannot be used.
    pub fn new(subscriber: Subscriber, settings: DeliverySettings) -> Result<Self, TlsError> {
        let files = ClientTlsFiles {
            authorities: settings.ca_file.clone(),
        };
        let paths = files.paths();
        let tls = if paths.is_empty() {
            None
        } else {
            Some(Arc::new(files.config(&PemContents::read(&paths)?, None)?))
        };
        let statistics = subscriber.0.statistics.clone();
        *subscriber.0.registry.write() = Some(DeliveryRegistry::new(settings, tls, statistics));
        Ok(Self(subscriber))
    }
}

impl Worker for DeliveryWorker {
    const NAME: &'static str = "subscriptions";

    async fn run_once(&mut self) {
        let state = &self.0.0;
        if let Some(registry) = state.registry.write().as_mut() {
            registry.update_all(&state.engine);
        }
    }

    async fn wait_until_due(&mut self) {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
