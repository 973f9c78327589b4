//! Sends the requests of one run of a task, within the run's limits. It follows no redirect and reads no body.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use certificates::{ClientTlsFiles, PemContents};
use flux::Post;
use http_body_util::Full;
use http_common::client::{HttpClientError, KeptConnection};
use hyper::{Request, StatusCode};
use parking_lot::Mutex;
use query::context::QueryContext;
use query::error::QueryError;
use replication::Cluster;
use rustls::ClientConfig;
use tokio::runtime::Handle;
use url::{Origin, Url};

use super::error::FluxError;
use super::post::{PostError, build_request};
use crate::monitor::Statistics;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_RUN_REQUESTS: u64 = 1000;
const MAX_RUN_WAIT: Duration = Duration::from_secs(60);
/// How soon a wait ends after the run was stopped.
const STOP_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The section `notifications`.
#[derive(Debug)]
pub struct NotificationSettings {
    pub allowed_origins: Vec<Origin>,
    pub max_delay: Duration,
    /// `None` trusts the system's authorities.
    pub ca_file: Option<PathBuf>,
}

/// What has become of a run's requests.
#[derive(Debug, Clone, Copy, Default)]
pub struct RequestCounts {
    /// Those that have left the node, whether or not they were answered.
    pub sent: u64,
    /// Those that were held back, because the run was too late.
    pub stale: u64,
    waited: Duration,
}

/// The only way out of the node for a script.
pub struct Notifier {
    settings: Arc<NotificationSettings>,
    cluster: Option<Arc<Cluster>>,
    is_stale: bool,
    counts: Mutex<RequestCounts>,
    /// Loaded for the first request that needs it.
    tls: Mutex<Option<Arc<ClientConfig>>>,
}

impl Notifier {
    /// If the run `is_stale`, its requests are only checked and counted.
    #[must_use]
    pub fn new(
        settings: Arc<NotificationSettings>,
        cluster: Option<Arc<Cluster>>,
        is_stale: bool,
    ) -> Self {
        Self {
            settings,
            cluster,
            is_stale,
            counts: Mutex::default(),
            tls: Mutex::default(),
        }
    }

    #[must_use]
    pub fn counts(&self) -> RequestCounts {
        *self.counts.lock()
    }

    /// Blocks until the response begins, and returns its status; 0 if the run is stale.
    pub(super) fn post(
        &self,
        post: &Post<'_>,
        context: &QueryContext,
        statistics: &Statistics,
    ) -> Result<u16, FluxError> {
        let result = self.send(post, context);

        let tasks = &statistics.tasks;
        let counter = match result {
            Ok(Some(status)) if status.is_success() => &tasks.requests_delivered,
            Ok(Some(_)) => &tasks.requests_rejected,
            Ok(None) => &tasks.requests_stale,
            Err(_) => &tasks.requests_failed,
        };
        counter.add(1);
        Ok(result?.map_or(0, u16::from))
    }

    fn send(
        &self,
        post: &Post<'_>,
        context: &QueryContext,
    ) -> Result<Option<StatusCode>, FluxError> {
        let (url, request) = build_request(post, &self.settings.allowed_origins)?;
        if self.is_stale {
            self.counts.lock().stale += 1;
            return Ok(None);
        }

        let counts = self.counts();
        if counts.sent >= MAX_RUN_REQUESTS {
            return Err(PostError::TooMany(MAX_RUN_REQUESTS).into());
        }

        let started = Instant::now();
        let result = Handle::current().block_on(async {
            tokio::select! {
                biased;
                error = wait_for_stop(context) => Err(FluxError::from(error)),
                () = tokio::time::sleep(MAX_RUN_WAIT.saturating_sub(counts.waited)) => {
                    Err(PostError::TooSlow(MAX_RUN_WAIT.as_secs()).into())
                }
                status = self.exchange(&url, request) => status.map_err(FluxError::from),
            }
        });
        self.counts.lock().waited += started.elapsed();
        result.map(Some)
    }

    /// Each request has a connection of its own. On a kept one, a failure would not tell whether the request has left.
    async fn exchange(
        &self,
        url: &Url,
        request: Request<Full<Bytes>>,
    ) -> Result<StatusCode, PostError> {
        let deadline = tokio::time::Instant::now() + REQUEST_TIMEOUT;
        let origin = || url.origin().ascii_serialization();
        let mut connection = KeptConnection::default();
        let sender = connection.open(url, self.tls_for(url)?).await;
        let sender = sender.map_err(|error| PostError::Unreachable(origin(), error))?;

        if !self.cluster.as_deref().is_none_or(Cluster::is_leader) {
            return Err(PostError::NotLeader);
        }
        self.counts.lock().sent += 1;

        match tokio::time::timeout_at(deadline, sender.send_request(request)).await {
            Ok(Ok(response)) => Ok(response.status()),
            Ok(Err(error)) => Err(PostError::Unanswered(origin(), error.into())),
            Err(_) => Err(PostError::Unanswered(
                origin(),
                HttpClientError::RequestTimeout,
            )),
        }
    }

    fn tls_for(&self, url: &Url) -> Result<Option<Arc<ClientConfig>>, PostError> {
        if url.scheme() != "https" {
            return Ok(None);
        }

        let mut tls = self.tls.lock();
        if tls.is_none() {
            let files = ClientTlsFiles {
                authorities: self.settings.ca_file.clone(),
            };
            *tls = Some(Arc::new(
                files.config(&PemContents::read(&files.paths())?, None)?,
            ));
        }
        Ok(tls.clone())
    }
}

async fn wait_for_stop(context: &QueryContext) -> QueryError {
    loop {
        if let Err(error) = context.check() {
            return error;
        }
        tokio::time::sleep(STOP_POLL_INTERVAL).await;
    }
}
