//! `SHOW DIAGNOSTICS`: the build, the host and the start time of the server.

use std::time::Instant;

use chrono::{DateTime, SecondsFormat, Utc};
use query::expression::value::Value;
use query::output::SeriesChunk;
use query::output::table::{TableBuilder, count_cell, text_cell};
use rustix::system::uname;

/// Facts that do not change after startup.
#[derive(Debug, Clone)]
pub struct Diagnostics {
    started: DateTime<Utc>,
    started_instant: Instant,
}

impl Default for Diagnostics {
    fn default() -> Self {
        Self {
            started: Utc::now(),
            started_instant: Instant::now(),
        }
    }
}

impl Diagnostics {
    /// All modules, or only the given one.
    #[must_use]
    pub fn show(&self, module: Option<&str>) -> Vec<SeriesChunk> {
        let tables = [
            table(
                "build",
                &["Branch", "Build Time", "Commit", "Version"],
                vec![
                    text_cell(""),
                    text_cell(""),
                    text_cell(""),
                    text_cell(env!("CARGO_PKG_VERSION")),
                ],
            ),
            table("network", &["hostname"], vec![text_cell(hostname())]),
            table(
                "runtime",
                &["GOARCH", "GOMAXPROCS", "GOOS", "version"],
                vec![
                    text_cell(std::env::consts::ARCH),
                    count_cell(std::thread::available_parallelism().map_or(1, |n| n.get() as u64)),
                    text_cell(std::env::consts::OS),
                    text_cell("rust"),
                ],
            ),
            table(
                "system",
                &["PID", "currentTime", "started", "uptime"],
                vec![
                    count_cell(u64::from(std::process::id())),
                    text_cell(rfc3339(Utc::now())),
                    text_cell(rfc3339(self.started)),
                    text_cell(format!("{}s", self.uptime_seconds())),
                ],
            ),
        ];
        let is_selected =
            |chunk: &SeriesChunk| module.is_none_or(|module| chunk.key.name == module);
        tables.into_iter().filter(is_selected).collect()
    }

    /// The uptime in whole seconds.
    #[must_use]
    pub fn uptime_seconds(&self) -> u64 {
        self.started_instant.elapsed().as_secs()
    }

    /// The start time in RFC 3339.
    #[must_use]
    pub fn started(&self) -> String {
        rfc3339(self.started)
    }
}

fn table(name: &str, columns: &[&str], row: Vec<Value>) -> SeriesChunk {
    let mut rows = TableBuilder::new(name, columns);
    rows.push(row);
    rows.finish()
}

fn hostname() -> String {
    uname().nodename().to_string_lossy().into_owned()
}

fn rfc3339(time: DateTime<Utc>) -> String {
    time.to_rfc3339_opts(SecondsFormat::Nanos, true)
}

#[cfg(test)]
mod tests {
    use super::Diagnostics;

    #[test]
    fn diagnostics_can_be_filtered_by_module() {
        let diagnostics = Diagnostics::default();
        assert!(diagnostics.show(None).len() > 1);
        let build = diagnostics.show(Some("build"));
        assert_eq!(build.len(), 1);
        assert_eq!(build[0].key.name, "build");
        assert!(diagnostics.show(Some("nosuch")).is_empty());
    }
}
