//! Writes the lines of the log.

use std::fmt::Display;
use std::net::IpAddr;
use std::sync::LazyLock;

use daemon::throttle::CauseThrottle;
use observability::secrets::{redact_generated_tokens, redact_urls_in};
use parking_lot::Mutex;
use points::excerpt::excerpt;
use storage::{Engine, ResourceId, Schema};

use crate::Actor;

/// The longest text in a line. A delete may list thousands of series.
const MAX_TEXT_BYTES: usize = 4 << 10;

/// A client can repeat a refused request without end.
static REFUSALS: LazyLock<Mutex<CauseThrottle<ChangeLine>>> = LazyLock::new(Mutex::default);

/// A line that lacks only its outcome. It is made before the change, which may drop the actor's own token.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ChangeLine {
    what: String,
    is_by_node: bool,
    user: Option<String>,
    token: Option<ResourceId>,
    token_description: Option<String>,
    address: Option<IpAddr>,
    forwarded_for: Option<IpAddr>,
}

impl ChangeLine {
    /// `what` says what is changed.
    #[must_use]
    pub fn new(what: &str, actor: &Actor, schema: &Schema) -> Self {
        let what = loggable(what);
        let Actor::Client(client) = actor else {
            return Self {
                what,
                is_by_node: true,
                ..Self::default()
            };
        };

        let token = client.identity.token_id();
        let stored_token = token.and_then(|id| schema.organization.token(id));
        Self {
            what,
            is_by_node: false,
            user: client.identity.name().map(loggable),
            token,
            token_description: stored_token.map(|token| loggable(&token.description)),
            address: client.address,
            forwarded_for: client.forwarded_for,
        }
    }

    /// Writes the line of a change that was attempted.
    pub fn write<T>(&self, result: &Result<T, impl Display>) {
        match result {
            Ok(_) => self.write_with("done", None),
            Err(error) => self.write_with("error", Some(&loggable(&error.to_string()))),
        }
    }

    /// Texts are passed as `&str`, which both formats of the log quote and escape.
    fn write_with(&self, outcome: &str, error: Option<&str>) {
        tracing::info!(
            target: "changes",
            what = self.what.as_str(),
            outcome,
            user = self.user.as_deref(),
            token = self.token.map(tracing::field::display),
            token_description = self.token_description.as_deref(),
            address = self.address.map(tracing::field::display),
            forwarded_for = self.forwarded_for.map(tracing::field::display),
            by_node = self.is_by_node.then_some(true),
            error,
            "change"
        );
    }
}

/// Logs a change that was refused for lack of a right, or as a slip. Each minute has room for a few different ones.
pub fn log_refusal(what: &str, actor: &Actor, engine: &Engine) {
    let line = engine.with_schema(|schema| ChangeLine::new(what, actor, schema));
    let is_due = REFUSALS.lock().is_due(line.clone());
    if is_due {
        line.write_with("refused", None);
    }
}

/// Users paste tokens and URLs with passwords into names and descriptions too.
fn loggable(text: &str) -> String {
    excerpt(
        redact_generated_tokens(&redact_urls_in(text)),
        MAX_TEXT_BYTES,
    )
}
