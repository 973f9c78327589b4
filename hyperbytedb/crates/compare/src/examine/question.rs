//! One request that is sent to both servers, and its outcome.

use std::time::Duration;

use serde::Serialize;

use super::judge::judge;
use super::{Examination, ExamineError, Side, Stage};
use crate::fixed_time;
use crate::probe::Expectation;
use crate::request::{Reply, Request};
use crate::verdict::{Verdict, compare};

/// The delay before each retry.
const PAUSE: Duration = Duration::from_secs(1);
/// How many times a check that found a difference is retried.
const LOOKS: usize = 2;
/// The maximum total size of the replies that are retained for retries.
const KEPT_BYTES_MAX: usize = 64 << 20;

/// A request that both servers get.
#[derive(Debug, Clone)]
pub struct Question {
    pub stage: Stage,
    /// The client and the purpose.
    pub name: String,
    pub request: Request,
    /// The consequence if the responses differ.
    pub meaning: String,
    /// The advice for that case.
    pub advice: String,
    pub expectation: Expectation,
}

/// The outcome of a check.
#[derive(Debug, Clone, Serialize)]
pub struct Finding {
    pub stage: Stage,
    pub name: String,
    /// The statements, or method and target.
    pub question: String,
    #[serde(flatten)]
    pub verdict: Verdict,
    pub meaning: String,
    pub advice: String,
    /// The times of the replies in milliseconds.
    pub old_ms: Option<f64>,
    pub new_ms: Option<f64>,
}

impl Finding {
    /// A finding that does not come from one request to each server.
    pub(super) fn untimed(stage: Stage, name: String, question: String, verdict: Verdict) -> Self {
        Self {
            stage,
            name,
            question,
            verdict,
            meaning: String::new(),
            advice: String::new(),
            old_ms: None,
            new_ms: None,
        }
    }
}

impl Question {
    pub fn new(stage: Stage, name: impl Into<String>, request: Request) -> Self {
        Self {
            stage,
            name: name.into(),
            request,
            meaning: String::new(),
            advice: String::new(),
            expectation: Expectation::default(),
        }
    }

    fn text(&self) -> String {
        let text = self.request.statements();
        text.unwrap_or_else(|| format!("{} {}", self.request.method, self.request.target))
    }
}

/// A check that found a difference and will be retried.
struct Doubt {
    /// The index of its finding.
    finding: usize,
    question: Question,
    old: Reply,
}

impl Examination<'_> {
    /// Runs read-only checks. Those that find a difference are retried, since the old server's responses may vary.
    pub(super) fn ask_all(&mut self, questions: Vec<Question>) -> Result<(), ExamineError> {
        if let Some(first) = questions.first() {
            self.sides.surroundings.hear(first.stage, questions.len());
        }
        let mut doubts = Vec::new();
        let mut kept = 0;
        for mut question in questions {
            if self.sides.surroundings.is_stopped() {
                return Ok(());
            }
            self.settle(&mut question.request);
            let (finding, old) = self.ask_surely(&question)?;
            if let (Verdict::Differs(_), Some(old)) = (&finding.verdict, old)
                && kept + old.body.len() <= KEPT_BYTES_MAX
            {
                kept += old.body.len();
                let finding = self.findings.len();
                doubts.push(Doubt {
                    finding,
                    question,
                    old,
                });
            }
            self.findings.push(finding);
        }
        self.look_again(doubts)
    }

    fn look_again(&mut self, mut doubts: Vec<Doubt>) -> Result<(), ExamineError> {
        for _ in 0..LOOKS {
            if doubts.is_empty() || self.sides.surroundings.is_stopped() {
                return Ok(());
            }
            self.sides.surroundings.wait(PAUSE);
            let mut left = Vec::new();
            for doubt in doubts {
                let (next, old) = self.ask_surely(&doubt.question)?;
                let request = &doubt.question.request;
                let is_steady =
                    old.is_some_and(|old| compare(request, &doubt.old, &old) == Verdict::Same);
                let verdict = match is_steady {
                    true => next.verdict,
                    false => Verdict::Unstable,
                };
                if matches!(verdict, Verdict::Differs(_)) {
                    left.push(doubt);
                } else {
                    self.findings[doubt.finding].verdict = verdict;
                }
            }
            doubts = left;
        }
        Ok(())
    }

    /// Makes a query end at the cutoff time of this examination.
    fn settle(&mut self, request: &mut Request) {
        request
            .ignored_databases
            .clone_from(&self.schema.ignored_databases);
        let Some(text) = request.statements().filter(|_| !request.is_moving) else {
            return;
        };
        if let Some(fixed) = fixed_time::ending_at(&text, self.instant) {
            *request = request.with_statements(&fixed);
        }
        let database = request.parameter("db").unwrap_or_default();
        request.kept_since = self.schema.kept_since(&database, &text, self.instant);
    }

    /// Sends the request to both servers once. Also returns the old server's reply.
    pub(super) fn ask(
        &mut self,
        question: &Question,
    ) -> Result<(Finding, Option<Reply>), ExamineError> {
        let old = match self.sides.has_old() {
            true => Some(self.sides.ask(Side::Old, &question.request)?),
            false => None,
        };
        let new = self.sides.ask(Side::New, &question.request)?;
        let time = |reply: &Reply| reply.took.as_secs_f64() * 1e3;
        let finding = Finding {
            stage: question.stage,
            name: question.name.clone(),
            question: question.text(),
            verdict: judge(question, old.as_ref(), &new),
            meaning: question.meaning.clone(),
            advice: question.advice.clone(),
            old_ms: old.as_ref().and_then(|old| old.as_ref().ok()).map(time),
            new_ms: new.as_ref().ok().map(time),
        };
        Ok((finding, old.and_then(Result::ok)))
    }
}
