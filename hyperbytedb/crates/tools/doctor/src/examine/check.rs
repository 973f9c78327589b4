//! One request that is sent to both servers, and its outcome.

use std::time::Duration;

use serde::Serialize;

use super::judge::judge;
use super::{Examination, ExamineError, Side, Stage};
use crate::fixed_time;
use crate::probe::Expectation;
use crate::request::{Request, Response};
use crate::verdict::{Verdict, compare};

/// The delay before each retry.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// How many times a check that found a difference is retried.
const MAX_RETRIES: usize = 2;
/// The maximum total size of the responses that are retained for retries.
const MAX_RETAINED_BYTES: usize = 64 << 20;

/// A request that is sent to both servers.
#[derive(Debug, Clone)]
pub struct QueryCheck {
    pub stage: Stage,
    /// The client and the purpose.
    pub name: String,
    pub request: Request,
    /// The consequence if the responses differ.
    pub impact: String,
    /// The advice to print if the responses differ.
    pub advice: String,
    pub expectation: Expectation,
}

/// The outcome of a check.
#[derive(Debug, Clone, Serialize)]
pub struct Finding {
    pub stage: Stage,
    pub name: String,
    /// The statements, or method and target.
    #[serde(rename = "question")]
    pub query: String,
    #[serde(flatten)]
    pub verdict: Verdict,
    #[serde(rename = "meaning")]
    pub impact: String,
    pub advice: String,
    /// The response times in milliseconds.
    pub old_ms: Option<f64>,
    pub new_ms: Option<f64>,
}

impl Finding {
    /// Creates a finding without response times, for outcomes that do not come from sending one request to each server.
    pub(super) fn untimed(stage: Stage, name: String, query: String, verdict: Verdict) -> Self {
        Self {
            stage,
            name,
            query,
            verdict,
            impact: String::new(),
            advice: String::new(),
            old_ms: None,
            new_ms: None,
        }
    }
}

impl QueryCheck {
    pub fn new(stage: Stage, name: impl Into<String>, request: Request) -> Self {
        Self {
            stage,
            name: name.into(),
            request,
            impact: String::new(),
            advice: String::new(),
            expectation: Expectation::default(),
        }
    }

    fn query_text(&self) -> String {
        let text = self.request.statements();
        text.unwrap_or_else(|| format!("{} {}", self.request.method, self.request.target))
    }
}

/// A check that found a difference and will be retried.
struct PendingRetry {
    /// The index of its finding.
    finding_index: usize,
    check: QueryCheck,
    old_response: Response,
}

impl Examination<'_> {
    /// Runs read-only checks. Those that find a difference are retried, since the old server's responses may vary.
    pub(super) fn run_checks(&mut self, checks: Vec<QueryCheck>) -> Result<(), ExamineError> {
        if let Some(first) = checks.first() {
            self.servers
                .environment
                .report_progress(first.stage, checks.len());
        }
        let mut retries = Vec::new();
        let mut retained_bytes = 0;
        for mut check in checks {
            if self.servers.environment.is_cancelled() {
                return Ok(());
            }
            self.apply_cutoff(&mut check.request);
            let (finding, old) = self.run_verified_check(&check)?;
            if let (Verdict::Differs(_), Some(old_response)) = (&finding.verdict, old)
                && retained_bytes + old_response.body.len() <= MAX_RETAINED_BYTES
            {
                retained_bytes += old_response.body.len();
                let finding_index = self.findings.len();
                retries.push(PendingRetry {
                    finding_index,
                    check,
                    old_response,
                });
            }
            self.findings.push(finding);
        }
        self.retry_differences(retries)
    }

    fn retry_differences(&mut self, mut retries: Vec<PendingRetry>) -> Result<(), ExamineError> {
        for _ in 0..MAX_RETRIES {
            if retries.is_empty() || self.servers.environment.is_cancelled() {
                return Ok(());
            }
            self.servers.environment.sleep(RETRY_DELAY);
            let mut remaining = Vec::new();
            for retry in retries {
                let (finding, old) = self.run_verified_check(&retry.check)?;
                let request = &retry.check.request;
                let is_stable = old.is_some_and(|old| {
                    compare(request, &retry.old_response, &old) == Verdict::Same
                });
                let verdict = if is_stable {
                    finding.verdict
                } else {
                    Verdict::Unstable
                };
                if matches!(verdict, Verdict::Differs(_)) {
                    remaining.push(retry);
                } else {
                    self.findings[retry.finding_index].verdict = verdict;
                }
            }
            retries = remaining;
        }
        Ok(())
    }

    /// Makes a query end at the cutoff time of this examination.
    fn apply_cutoff(&mut self, request: &mut Request) {
        request
            .ignored_databases
            .clone_from(&self.schema.ignored_databases);
        if request.is_volatile {
            return;
        }
        let Some(text) = request.statements() else {
            return;
        };
        if let Some(rewritten) = fixed_time::with_cutoff(&text, self.cutoff) {
            *request = request.with_statements(&rewritten);
        }
        let database = request.parameter("db").unwrap_or_default();
        request.retained_since = self.schema.retained_since(&database, &text, self.cutoff);
    }

    /// Sends the request to both servers once. Also returns the old server's response.
    pub(super) fn run_check(
        &mut self,
        check: &QueryCheck,
    ) -> Result<(Finding, Option<Response>), ExamineError> {
        let old = if self.servers.has_old() {
            Some(self.servers.send(Side::Old, &check.request)?)
        } else {
            None
        };
        let new = self.servers.send(Side::New, &check.request)?;
        let elapsed_ms = |response: &Response| response.elapsed.as_secs_f64() * 1e3;
        let finding = Finding {
            stage: check.stage,
            name: check.name.clone(),
            query: check.query_text(),
            verdict: judge(check, old.as_ref(), &new),
            impact: check.impact.clone(),
            advice: check.advice.clone(),
            old_ms: old
                .as_ref()
                .and_then(|old| old.as_ref().ok())
                .map(elapsed_ms),
            new_ms: new.as_ref().ok().map(elapsed_ms),
        };
        Ok((finding, old.and_then(Result::ok)))
    }
}
