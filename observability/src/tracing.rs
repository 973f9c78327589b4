//! Logs as text or JSON on standard error, with a level that can be changed while the process runs. Also sends spans to
//! an OpenTelemetry collector.

use std::io::IsTerminal;
use std::sync::{Mutex, OnceLock, PoisonError};

use tracing_subscriber::filter::{EnvFilter, Targets};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{Layer, Registry, fmt, reload};

use crate::fields::PlainFields;
use crate::otlp_export::{CollectorEndpoint, OtlpExporter};

/// The settings for logs and traces.
#[derive(Debug, Clone, Copy)]
pub struct TracingSettings<'a> {
    /// `error`, `warn`, `info`, `debug`, `trace`, or a filter such as `info,storage=debug`. The environment variable
    /// `RUST_LOG` overrides it.
    pub level: &'a str,
    /// `text` or `json`.
    pub format: &'a str,
    /// The base URL of an OpenTelemetry collector, such as `http://127.0.0.1:4318`. If empty, no spans are sent.
    pub otlp_endpoint: &'a str,
    /// The fraction of traces to send, 0 to 1.
    pub otlp_sample_ratio: f64,
    /// The `service.name` of the spans.
    pub service: &'static str,
    /// Crates whose spans are sent.
    pub crates: &'static [&'static str],
}

/// The current level and the handle to change it. Both apply to the whole process.
struct LevelState {
    text: Mutex<String>,
    filter: reload::Handle<EnvFilter, Registry>,
}

static LEVEL: OnceLock<LevelState> = OnceLock::new();

/// Sets up logging for the process.
///
/// # Errors
/// When the level or endpoint is invalid, or logging is already set up.
pub fn init(settings: &TracingSettings<'_>) -> Result<(), String> {
    let from_env = std::env::var(EnvFilter::DEFAULT_ENV).ok();
    let text = match &from_env {
        Some(text) if EnvFilter::try_new(text).is_ok() => text.as_str(),
        _ => settings.level,
    };
    let filter = parse_filter(text).map_err(|error| format!("logging.level: {error}"))?;
    let (filter, handle) = reload::Layer::new(filter);
    let log_layer = fmt::layer()
        .with_ansi(std::io::stderr().is_terminal())
        .with_writer(std::io::stderr);
    let log_layer = match settings.format {
        "json" => log_layer.json().with_filter(filter).boxed(),
        _ => log_layer
            .with_target(false)
            .fmt_fields(PlainFields)
            .with_filter(filter)
            .boxed(),
    };
    let span_layer = otlp_layer(settings)?;
    tracing_subscriber::registry()
        .with(log_layer)
        .with(span_layer)
        .try_init()
        .map_err(|error| error.to_string())?;
    let level = LevelState {
        text: Mutex::new(text.to_string()),
        filter: handle,
    };
    LEVEL
        .set(level)
        .map_err(|_| "logging is already initialized".to_string())
}

/// The layer that sends spans, if an endpoint is configured. It has its own filter, so traces do not depend on the log
/// level.
fn otlp_layer<S>(settings: &TracingSettings<'_>) -> Result<Option<impl Layer<S> + use<S>>, String>
where
    S: ::tracing::Subscriber + for<'a> tracing_subscriber::registry::LookupSpan<'a>,
{
    if settings.otlp_endpoint.is_empty() {
        return Ok(None);
    }
    let endpoint = CollectorEndpoint::parse(settings.otlp_endpoint)
        .map_err(|error| format!("logging.otlp_endpoint: {error}"))?;
    let processor = OtlpExporter::start(&endpoint).map_err(|error| {
        format!("logging.otlp_endpoint: cannot start the exporter thread: {error}")
    })?;
    let crates = settings.crates.iter();
    let targets = Targets::new().with_targets(crates.map(|name| (*name, ::tracing::Level::DEBUG)));
    let layer = crate::otlp::layer(processor, settings.service, settings.otlp_sample_ratio);
    Ok(Some(layer.with_filter(targets)))
}

/// Checks a collector's URL.
///
/// # Errors
/// When the URL is invalid.
pub fn check_endpoint(endpoint: &str) -> Result<(), String> {
    CollectorEndpoint::parse(endpoint).map(|_| ())
}

/// Checks a level or filter.
///
/// # Errors
/// When the text is neither a level nor a valid filter.
pub fn check_level(level: &str) -> Result<(), String> {
    parse_filter(level).map(|_| ())
}

fn parse_filter(level: &str) -> Result<EnvFilter, String> {
    if level.trim().is_empty() {
        return Err("must not be empty".to_string());
    }
    // A word that is not a level would be parsed as the name of a crate, which is certainly a mistake.
    let is_word = level.bytes().all(|byte| byte.is_ascii_alphanumeric());
    if is_word
        && level
            .parse::<tracing_subscriber::filter::LevelFilter>()
            .is_err()
    {
        return Err(format!("{level:?} is not a log level"));
    }
    EnvFilter::try_new(level).map_err(|error| format!("{level:?} is not a valid filter: {error}"))
}

/// The current level; `None` before [`init`].
#[must_use]
pub fn level() -> Option<String> {
    let level = LEVEL.get()?;
    let text = level.text.lock().unwrap_or_else(PoisonError::into_inner);
    Some(text.clone())
}

/// Changes the level until the process exits.
///
/// # Errors
/// When the level is invalid, or before [`init`].
pub fn set_level(text: &str) -> Result<(), String> {
    let filter = parse_filter(text)?;
    let level = LEVEL.get().ok_or("logging is not set up")?;
    let mut current = level.text.lock().unwrap_or_else(PoisonError::into_inner);
    level
        .filter
        .reload(filter)
        .map_err(|error| error.to_string())?;
    *current = text.to_string();
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn check_level_accepts_only_levels_and_filters() {
        for valid in ["info", "WARN", "off", "info,storage=debug", "storage=trace"] {
            assert_eq!(check_level(valid), Ok(()), "{valid}");
        }
        for invalid in ["", "  ", "verbose", "storage=loud", "5x"] {
            assert!(check_level(invalid).is_err(), "{invalid}");
        }
    }
}
