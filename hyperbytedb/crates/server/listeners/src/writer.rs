//! Stores the batches of a listener, and creates its database.

use std::fmt::Display;
use std::mem::{Discriminant, discriminant};
use std::sync::Arc;
use std::time::Duration;

use auth::Identity;
use change_log::Actor;
use daemon::throttle::{CauseThrottle, WarningThrottle};
use listener_formats::SenderRows;
use points::Batch;
use replication::{ReplicationError, SchemaChanger};
use services::monitor::ListenerStatistics;
use services::write::{WriteDestination, WriteError, WriteService};
use storage::{Engine, OldNamePolicy, PolicyChange, RejectionKind, SchemaChange, StorageError};
use tokio::sync::{OwnedSemaphorePermit, mpsc};

use crate::senders::Senders;

const RETRY_DELAY: Duration = Duration::from_millis(250);
/// The number of attempts for a batch whose database or policy is being changed by someone else.
const MAX_SCHEMA_ATTEMPTS: usize = 3;

/// Where the points of a listener go.
#[derive(Debug, Clone)]
pub struct Destination {
    /// Created if it does not exist.
    pub database: String,
    /// `None` for the default policy.
    pub policy: Option<String>,
    /// Create the policy if it does not exist.
    pub creates_policy: bool,
}

/// The services through which listeners write.
#[derive(Clone)]
pub struct WriteBackend {
    pub engine: Arc<Engine>,
    pub schema_changer: SchemaChanger,
    pub write: WriteService,
}

pub struct WriteJob {
    pub batch: Batch,
    pub sender_rows: Vec<SenderRows>,
    /// Released when the writer can take the next job.
    pub permit: OwnedSemaphorePermit,
}

/// What to do with a batch that was not stored.
enum Recovery {
    /// The node is busy, or cut off from its cluster. An HTTP client would get 503 and try again.
    Wait,
    /// The database or policy was created or dropped concurrently.
    RereadSchema,
    None,
}

impl Recovery {
    fn after(error: &WriteError) -> Self {
        match error {
            WriteError::Storage(error)
            | WriteError::Replication(ReplicationError::Storage(error)) => match error {
                StorageError::WriteBufferFull { .. }
                | StorageError::DiskFull(_)
                | StorageError::StoreFailed { .. } => Self::Wait,
                StorageError::DatabaseNotFound(_)
                | StorageError::DatabaseReplaced(_)
                | StorageError::PolicyConflict
                | StorageError::PolicyNotDefault => Self::RereadSchema,
                _ => Self::None,
            },
            WriteError::Replication(
                ReplicationError::ReplicatorDown { .. }
                | ReplicationError::OlderMember(_)
                | ReplicationError::Unavailable(_)
                | ReplicationError::Syncing { .. }
                | ReplicationError::NotMember { .. }
                | ReplicationError::OutcomeUnknown(_),
            ) => Self::Wait,
            WriteError::Replication(
                ReplicationError::Rejected(_) | ReplicationError::Conflict(..),
            ) => Self::RereadSchema,
            _ => Self::None,
        }
    }
}

/// Tells apart the losses that the log reports independently of each other.
#[derive(PartialEq)]
enum LossKind {
    Rejection(RejectionKind),
    Storage(Discriminant<StorageError>),
    Other(Discriminant<WriteError>),
}

pub struct BatchWriter {
    destination: Destination,
    backend: WriteBackend,
    statistics: Arc<ListenerStatistics>,
    senders: Arc<Senders>,
    retry_warnings: WarningThrottle,
    loss_warnings: CauseThrottle<LossKind>,
}

impl BatchWriter {
    pub fn new(
        destination: Destination,
        backend: WriteBackend,
        statistics: Arc<ListenerStatistics>,
        senders: Arc<Senders>,
    ) -> Self {
        Self {
            destination,
            backend,
            statistics,
            senders,
            retry_warnings: WarningThrottle::default(),
            loss_warnings: CauseThrottle::default(),
        }
    }

    pub async fn run(mut self, mut jobs: mpsc::UnboundedReceiver<WriteJob>) {
        while let Some(job) = jobs.recv().await {
            let result = self.store_with_retries(&job.batch).await;
            self.senders
                .record_batch(&job.batch, &job.sender_rows, &result);
            self.record(job.batch.rows() as u64, result);
            drop(job.permit);
        }
    }

    async fn store_with_retries(&mut self, batch: &Batch) -> Result<(), WriteError> {
        let mut schema_attempts = 1;
        loop {
            let Err(error) = self.store(batch.clone()).await else {
                return Ok(());
            };
            match Recovery::after(&error) {
                Recovery::Wait if self.retry_warnings.is_due() => {
                    tracing::warn!(listener = %self.statistics, %error, "cannot store a batch yet; retrying");
                }
                Recovery::Wait => {}
                Recovery::RereadSchema if schema_attempts < MAX_SCHEMA_ATTEMPTS => {
                    schema_attempts += 1;
                }
                Recovery::RereadSchema | Recovery::None => return Err(error),
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    async fn store(&self, batch: Batch) -> Result<(), WriteError> {
        if let Some(change) = self.missing_schema() {
            let schema_changer = self.backend.schema_changer.clone();
            let task =
                tokio::task::spawn_blocking(move || schema_changer.apply(&change, &Actor::Node));
            task.await.map_err(|_| WriteError::Interrupted)??;
        }
        let Destination {
            database, policy, ..
        } = self.destination.clone();
        let mut destination = WriteDestination::new(database, policy, OldNamePolicy::Forward);
        destination.options.lists_rejected_rows = true;

        let write = &self.backend.write;
        write.store(Identity::Server, destination, batch).await
    }

    /// The change that creates the database or the policy, if one is missing.
    fn missing_schema(&self) -> Option<SchemaChange> {
        let destination = &self.destination;
        let policy = if destination.creates_policy {
            destination.policy.as_ref()
        } else {
            None
        };
        let now_ns = self.backend.engine.now_ns();
        self.backend.engine.with_schema(|schema| {
            let Ok(database) = schema.write_target(&destination.database, now_ns) else {
                return Some(SchemaChange::CreateDatabase {
                    name: destination.database.clone(),
                    policy: policy.map(|name| (name.clone(), PolicyChange::default())),
                });
            };
            let missing = policy.filter(|name| database.policy(Some(name)).is_err())?;
            // Unlike in InfluxDB it does not become the default, which would hide the existing data from queries.
            Some(SchemaChange::CreatePolicy {
                database: database.name.clone(),
                name: missing.clone(),
                policy: PolicyChange::default(),
            })
        })
    }

    fn record(&mut self, points: u64, result: Result<(), WriteError>) {
        let listener = &self.statistics;
        let (batches, dropped) = match &result {
            // With too few nodes, this one has stored the batch and goes on replicating it.
            Ok(()) | Err(WriteError::Replication(ReplicationError::TooFewNodes { .. })) => {
                (&listener.batches_written, 0)
            }
            Err(WriteError::Partial { rejected, .. }) => {
                (&listener.batches_written, points.min(*rejected as u64))
            }
            Err(_) => (&listener.batches_failed, points),
        };
        batches.add(1);
        listener.points_written.add(points - dropped);
        listener.lose_points(dropped);

        match result {
            Ok(()) => {}
            Err(WriteError::Partial { causes, .. }) => {
                for cause in causes {
                    let kind = LossKind::Rejection(cause.kind);
                    self.warn_of_loss(kind, &cause.reason, cause.points as u64);
                }
            }
            Err(WriteError::Storage(error)) => {
                self.warn_of_loss(LossKind::Storage(discriminant(&error)), &error, dropped);
            }
            Err(error) => self.warn_of_loss(LossKind::Other(discriminant(&error)), &error, dropped),
        }
    }

    fn warn_of_loss(&mut self, kind: LossKind, error: &dyn Display, dropped: u64) {
        if self.loss_warnings.is_due(kind) {
            // As a string, the log escapes the names that the sender has chosen.
            let error = error.to_string();
            tracing::warn!(listener = %self.statistics, error, dropped, "a batch was not stored completely");
        }
    }
}
