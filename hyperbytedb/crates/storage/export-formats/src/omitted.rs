//! The comments with which an export names the points that line protocol cannot express.

use export_protocol::SKIPPED_MARKER;
use points::Table;
use serde_json::{Map, Value, json};

/// The prefix of a comment that names omitted points.
const OMITTED_MARKER: &str = "# OMITTED";
/// How much of a series the last line quotes. Clients look for that line within the last 1,024 bytes.
const EXAMPLE_CHARS: usize = 150;

/// The points that an export has omitted so far.
#[derive(Default)]
pub struct OmittedPoints {
    count: usize,
    /// The first such series, shortened.
    example: Option<String>,
}

impl OmittedPoints {
    /// Appends a comment for each run of consecutive `rows` of one series.
    pub fn describe(&mut self, policy: &str, table: &Table, rows: &[usize], lines: &mut Vec<u8>) {
        self.count += rows.len();
        let series = |row: usize| table.series_indexes[row] as usize;
        for run in rows.chunk_by(|a, b| a + 1 == *b && series(*a) == series(*b)) {
            let tags = table.series[series(run[0])].0.iter();
            let tags: Map<String, Value> = tags
                .map(|(key, value)| (key.clone(), json!(value)))
                .collect();
            let description = json!({
                "policy": policy,
                "measurement": table.measurement,
                "tags": tags,
                "points": run.len(),
                "first": table.times[run[0]],
                "last": table.times[run[run.len() - 1]],
            });
            // After an equals sign, a quote in a comment would make `/write` join the following lines to it.
            let text = description.to_string().replace('=', "\\u003d");
            lines.extend_from_slice(format!("{OMITTED_MARKER} {text}\n").as_bytes());
            self.example.get_or_insert_with(|| {
                let series = format!("{} {}", description["measurement"], description["tags"]);
                series.chars().take(EXAMPLE_CHARS).collect()
            });
        }
    }

    /// Appends the last line of the export, if any points were omitted.
    pub fn finish(self, lines: &mut Vec<u8>) {
        let Some(example) = self.example else {
            return;
        };
        let skipped = self.count;
        tracing::warn!(
            skipped,
            "skipped points whose names cannot be written as line protocol"
        );
        let summary = format!(
            "{SKIPPED_MARKER} {skipped} points: not expressible in line protocol; a backup keeps them. The lines that \
             begin with `{OMITTED_MARKER}` name them all, and the first belongs to {example}\n"
        );
        lines.extend_from_slice(summary.as_bytes());
    }
}
