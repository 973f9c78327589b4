//! Sends the requests of one run of a task, within the run's limits. It follows no redirect and reads no body.
//!
//! A request that fails costs only its row: the script gets the status 0 and goes on, and the first such failure ends
//! the run afterwards. Only a stop of the run or a loss of leadership ends it at once.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use certificates::{ClientTlsFiles, PemContents, TlsError};
use chrono::Utc;
use flux::Post;
use http_body_util::Full;
use http_common::client::{HttpClientError, KeptConnection};
use hyper::header::{LOCATION, RETRY_AFTER};
use hyper::{Request, StatusCode};
use parking_lot::Mutex;
use query::context::QueryContext;
use query::error::QueryError;
use replication::Cluster;
use rustls::ClientConfig;
use rustls::pki_types::CertificateDer;
use storage::RequestCounts;
use tokio::runtime::Handle;
use url::{Origin, Url};

use super::error::{FluxError, to_flux};
use super::post::{PostError, build_request, describe_redirect, parse_url};
use super::repeats::{Answer, MAX_REPEATS, parse_retry_after, plan_repeat};
use super::secrets::RevealedSecrets;
use crate::monitor::Statistics;

/// The time for an answer. It begins once the connection is open.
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
    pub start_delay: Duration,
    /// Authorities to trust beside those of the system.
    pub ca_file: Option<PathBuf>,
}

/// Why a run is made, as far as that matters to its requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RunKind {
    /// An endpoint that cannot send is only a warning, as long as it has no rows.
    Scheduled,
    /// A scheduled run that is too late. Its requests are only checked and counted.
    Stale,
    /// It may be a test, so an endpoint that cannot send fails it even without rows.
    Requested,
}

/// What has become of a run's requests.
#[derive(Debug, Clone, Default)]
pub struct Deliveries {
    pub counts: RequestCounts,
    /// Those that were held back, because the run was too late.
    pub stale: u64,
    /// Those of the refused ones that were answered with 302 or 303. Such a receiver has usually done its work.
    pub redirected: u64,
    /// Where the first of those was sent, since a login page answers in the same way.
    pub redirect: Option<String>,
    /// Those that failed without ending the script.
    pub failed: u64,
    /// True if one of those had a cause that may pass by itself.
    pub has_passing_failure: bool,
    /// True if one of those was for an origin that is not allowed.
    pub has_forbidden_origin: bool,
    /// Why an endpoint cannot send, or that rows of `to` overwrite each other.
    pub warning: Option<String>,
}

/// How far one request has come.
#[derive(Clone, Copy)]
enum Progress {
    NotSent,
    Stale,
    Unanswered,
    /// The last answer. A repeat that gets none leaves it.
    Answered(StatusCode),
}

#[derive(Default)]
struct RunState {
    deliveries: Deliveries,
    first_failure: Option<flux::Error>,
    /// The time of the first attempts.
    waited: Duration,
    /// The time of the repeats and their pauses.
    repeated: Duration,
}

impl RunState {
    /// Counts a request that has ended.
    fn count(&mut self, progress: Progress, statistics: &Statistics) {
        let counts = &mut self.deliveries.counts;
        let tasks = &statistics.tasks;
        let (count, metric) = match progress {
            Progress::NotSent => (&mut counts.not_sent, &tasks.requests_failed),
            Progress::Stale => {
                self.deliveries.stale += 1;
                (&mut counts.not_sent, &tasks.requests_stale)
            }
            Progress::Unanswered => (&mut counts.unanswered, &tasks.requests_failed),
            Progress::Answered(status) if status.is_success() => {
                (&mut counts.delivered, &tasks.requests_delivered)
            }
            Progress::Answered(status) => {
                counts.last_refusal = Some(status.as_u16());
                self.deliveries.redirected += u64::from(is_redirect_after_work(status));
                (&mut counts.refused, &tasks.requests_rejected)
            }
        };
        *count += 1;
        metric.add(1);
    }

    /// Keeps the failure of a request for the end of the run.
    fn put_off(&mut self, cause: flux::Error) {
        self.deliveries.failed += 1;
        self.first_failure.get_or_insert(cause);
    }
}

/// The only way out of the node for a script.
pub struct Notifier {
    settings: Arc<NotificationSettings>,
    cluster: Option<Arc<Cluster>>,
    kind: RunKind,
    state: Mutex<RunState>,
    /// Loaded for the first request that needs it.
    tls: Mutex<Option<Arc<ClientConfig>>>,
}

impl Notifier {
    #[must_use]
    pub fn new(
        settings: Arc<NotificationSettings>,
        cluster: Option<Arc<Cluster>>,
        kind: RunKind,
    ) -> Self {
        Self {
            settings,
            cluster,
            kind,
            state: Mutex::default(),
            tls: Mutex::default(),
        }
    }

    #[must_use]
    pub fn deliveries(&self) -> Deliveries {
        self.state.lock().deliveries.clone()
    }

    /// Notes it if no request can go to the URL of an endpoint.
    pub(super) fn check_endpoint(&self, url: &str, secrets: &RevealedSecrets) {
        let Err(error) = parse_url(url, &self.settings.allowed_origins) else {
            return;
        };

        if self.kind == RunKind::Requested {
            self.state
                .lock()
                .first_failure
                .get_or_insert(to_flux(error));
        } else {
            self.warn(error, secrets);
        }
    }

    /// Adds a warning to the report of the run, unless it has one.
    pub(super) fn warn(&self, cause: impl Into<FluxError>, secrets: &RevealedSecrets) {
        let warning = secrets.mask(cause.into()).to_string();
        self.state.lock().deliveries.warning.get_or_insert(warning);
    }

    /// Counts a request that the script has failed to build.
    pub(super) fn skip_request(&self, cause: flux::Error, statistics: &Statistics) {
        let mut state = self.state.lock();
        state.count(Progress::NotSent, statistics);
        state.put_off(cause);
    }

    /// The error with which the run must end, although its script has not failed.
    pub(super) fn take_failure(&self) -> Option<flux::Error> {
        self.state.lock().first_failure.take()
    }

    /// Blocks until the last response begins, and returns its status; 0 if there is none.
    pub(super) fn post(
        &self,
        post: &Post<'_>,
        context: &QueryContext,
        statistics: &Statistics,
    ) -> Result<u16, FluxError> {
        let mut progress = Progress::NotSent;
        let result = self.deliver(post, &mut progress, context);

        let mut state = self.state.lock();
        state.count(progress, statistics);
        let failure = match result {
            Ok(()) => None,
            Err(FluxError::Post(error)) if !matches!(error, PostError::NotLeader) => Some(error),
            Err(error) => return Err(error),
        };

        if let Progress::Answered(status) = progress {
            return Ok(status.as_u16());
        }
        if let Some(error) = failure {
            state.deliveries.has_passing_failure |= error.may_succeed_later();
            state.deliveries.has_forbidden_origin |= matches!(error, PostError::NotAllowed(_));
            state.put_off(to_flux(error));
        }
        Ok(0)
    }

    fn deliver(
        &self,
        post: &Post<'_>,
        progress: &mut Progress,
        context: &QueryContext,
    ) -> Result<(), FluxError> {
        let (url, request) = build_request(post, &self.settings.allowed_origins)?;
        if self.kind == RunKind::Stale {
            *progress = Progress::Stale;
            return Ok(());
        }

        let limit = self.time_for_request()?;
        let started = Instant::now();
        let answer = block_on(context, async {
            let exchange = self.exchange(&url, request.clone(), progress);
            let answer = tokio::time::timeout(limit, exchange).await;
            answer.unwrap_or(Err(PostError::TooSlow(MAX_RUN_WAIT.as_secs())))
        });
        self.state.lock().waited += started.elapsed();
        let answer = answer?;

        // Repeats have their own limit, so the timeout of the run does not count them either.
        let mut result = Ok(());
        context.scan_budget.exclude_wait(|| {
            result = block_on(context, self.repeat(&url, &request, answer, progress));
        });
        result
    }

    /// The time that the first attempt at another request may take.
    fn time_for_request(&self) -> Result<Duration, PostError> {
        let state = self.state.lock();
        if state.deliveries.counts.total() >= MAX_RUN_REQUESTS {
            return Err(PostError::TooMany(MAX_RUN_REQUESTS));
        }
        if state.waited >= MAX_RUN_WAIT {
            return Err(PostError::TooSlow(MAX_RUN_WAIT.as_secs()));
        }
        Ok(MAX_RUN_WAIT - state.waited)
    }

    /// Sends a request again for as long as its answers ask for that, and the limits allow it.
    async fn repeat(
        &self,
        url: &Url,
        request: &Request<Full<Bytes>>,
        mut answer: Answer,
        progress: &mut Progress,
    ) -> Result<(), PostError> {
        for _ in 0..MAX_REPEATS {
            let spent = self.state.lock().repeated;
            let Some(repeat) = plan_repeat(answer, spent) else {
                break;
            };

            let started = Instant::now();
            tokio::time::sleep(repeat.pause).await;
            let exchange = self.exchange(url, request.clone(), progress);
            let next = tokio::time::timeout(repeat.limit, exchange).await;
            self.state.lock().repeated += started.elapsed();

            let Ok(next) = next else {
                break;
            };
            answer = next?;
        }
        Ok(())
    }

    /// Each request has a connection of its own. On a kept one, a failure would not tell whether the request has left.
    async fn exchange(
        &self,
        url: &Url,
        request: Request<Full<Bytes>>,
        progress: &mut Progress,
    ) -> Result<Answer, PostError> {
        let origin = || url.origin().ascii_serialization();
        let mut connection = KeptConnection::default();
        let sender = connection.open(url, self.tls_for(url)?).await;

        if !self.cluster.as_deref().is_none_or(Cluster::is_leader) {
            return Err(PostError::NotLeader);
        }
        let sender = sender.map_err(|error| PostError::Unreachable(origin(), error))?;
        if matches!(progress, Progress::NotSent) {
            *progress = Progress::Unanswered;
        }

        let response = tokio::time::timeout(REQUEST_TIMEOUT, sender.send_request(request))
            .await
            .map_err(|_| PostError::Unanswered(origin(), HttpClientError::RequestTimeout))?
            .map_err(|error| PostError::Unanswered(origin(), error.into()))?;
        *progress = Progress::Answered(response.status());

        if is_redirect_after_work(response.status()) {
            let location = response.headers().get(LOCATION);
            let location = location.and_then(|value| value.to_str().ok());
            let warning = describe_redirect(url, response.status(), location);
            self.state.lock().deliveries.redirect.get_or_insert(warning);
        }

        let retry_after = response.headers().get(RETRY_AFTER);
        Ok(Answer {
            status: response.status(),
            retry_after: retry_after
                .and_then(|value| parse_retry_after(value.to_str().ok()?, Utc::now())),
        })
    }

    fn tls_for(&self, url: &Url) -> Result<Option<Arc<ClientConfig>>, PostError> {
        if url.scheme() != "https" {
            return Ok(None);
        }

        let mut tls = self.tls.lock();
        if tls.is_none() {
            *tls = Some(Arc::new(load_tls(self.settings.ca_file.clone())?));
        }
        Ok(tls.clone())
    }
}

/// The other redirects ask for the same request at another address, so the message has not arrived.
fn is_redirect_after_work(status: StatusCode) -> bool {
    matches!(status, StatusCode::FOUND | StatusCode::SEE_OTHER)
}

/// Trusts the system's authorities even if there is a file of others, because one node notifies both private
/// receivers and public services.
fn load_tls(ca_file: Option<PathBuf>) -> Result<ClientConfig, TlsError> {
    let files = ClientTlsFiles {
        authorities: ca_file,
    };
    let contents = PemContents::read(&files.paths())?;
    if files.authorities.is_none() {
        return files.config(&contents, None);
    }

    // The private receivers do not depend on the system's file, which may be empty or unreadable.
    let system = read_system_authorities().unwrap_or_else(|error| {
        tracing::debug!("notifications trust only subscriptions.ca_path: {error}");
        Vec::new()
    });
    files.config_also_trusting(&contents, None, system)
}

fn read_system_authorities() -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let paths = ClientTlsFiles::default().paths();
    match paths.first() {
        Some(path) => PemContents::read(&paths)?.certificates(path),
        None => Ok(Vec::new()),
    }
}

/// Blocks until `work` ends, or the run is stopped.
fn block_on<T>(
    context: &QueryContext,
    work: impl Future<Output = Result<T, PostError>>,
) -> Result<T, FluxError> {
    Handle::current().block_on(async {
        tokio::select! {
            biased;
            error = wait_for_stop(context) => Err(error.into()),
            result = work => Ok(result?),
        }
    })
}

async fn wait_for_stop(context: &QueryContext) -> QueryError {
    loop {
        if let Err(error) = context.check() {
            return error;
        }
        tokio::time::sleep(STOP_POLL_INTERVAL).await;
    }
}
