//! The response of `GET /api/v1/statements`.

use std::cmp::Reverse;

use serde_json::{Value, json};

use super::entries::{SummaryEntries, SummaryEntry};

/// The sort key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum SortKey {
    #[default]
    TotalLatency,
    AverageLatency,
    MaxLatency,
    Count,
    Errors,
    Rows,
    Bytes,
}

/// An unknown value of `sort_by`.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "unknown sort_by {0:?}: use latency_total, latency_avg, latency_max, count, errors, rows or bytes"
)]
pub struct UnknownSortKey(String);

impl SortKey {
    /// Parses `sort_by`.
    ///
    /// # Errors
    /// When the value is unknown.
    pub fn parse(text: &str) -> Result<Self, UnknownSortKey> {
        Ok(match text {
            "" | "latency_total" | "total_latency" | "sum_latency" => SortKey::TotalLatency,
            "latency_avg" | "avg_latency" => SortKey::AverageLatency,
            "latency_max" | "max_latency" => SortKey::MaxLatency,
            "count" | "exec_count" => SortKey::Count,
            "errors" | "error_count" => SortKey::Errors,
            "rows" | "rows_returned" => SortKey::Rows,
            "bytes" | "bytes_read" => SortKey::Bytes,
            other => return Err(UnknownSortKey(other.chars().take(64).collect())),
        })
    }

    fn value(self, entry: &SummaryEntry) -> u64 {
        match self {
            SortKey::TotalLatency => entry.sum_latency_us,
            SortKey::AverageLatency => entry.avg_latency_us(),
            SortKey::MaxLatency => entry.max_latency_us,
            SortKey::Count => entry.exec_count,
            SortKey::Errors => entry.error_count,
            SortKey::Rows => entry.rows_returned,
            SortKey::Bytes => entry.bytes_read,
        }
    }
}

/// The parameters of a request.
#[derive(Debug, Clone)]
pub struct SummaryRequest<'a> {
    pub sort: SortKey,
    /// Sort in ascending order.
    pub ascending: bool,
    pub limit: usize,
    /// Only entries of this database.
    pub database: Option<&'a str>,
    /// Only entries of this type.
    pub stmt_type: Option<&'a str>,
}

impl Default for SummaryRequest<'_> {
    fn default() -> Self {
        Self {
            sort: SortKey::default(),
            ascending: false,
            limit: 100,
            database: None,
            stmt_type: None,
        }
    }
}

impl SummaryRequest<'_> {
    /// The JSON document: `{"statements": […]}`, with an empty list if the summary is off.
    #[must_use]
    pub fn to_json(&self, entries: Option<&SummaryEntries>) -> Value {
        let is_selected = |entry: &SummaryEntry| {
            self.database.is_none_or(|database| entry.db == database)
                && self.stmt_type.is_none_or(|kind| entry.stmt_type == kind)
        };
        let mut selected = entries.map_or_else(Vec::new, |entries| entries.collect(is_selected));
        // Ties have a fixed order, so that the same state always produces the same list.
        if self.ascending {
            selected.sort_by_cached_key(|entry| (self.sort.value(entry), entry.digest.0));
        } else {
            selected.sort_by_cached_key(|entry| (Reverse(self.sort.value(entry)), entry.digest.0));
        }
        selected.truncate(self.limit);
        json!({ "statements": selected.iter().map(entry_to_json).collect::<Vec<_>>() })
    }
}

fn entry_to_json(entry: &SummaryEntry) -> Value {
    json!({
        "digest": entry.digest.to_string(),
        "normalized_query": entry.normalized_query,
        "sample_query": entry.sample_query,
        "db": entry.db,
        "stmt_type": entry.stmt_type,
        "exec_count": entry.exec_count,
        "error_count": entry.error_count,
        "last_error": entry.last_error,
        "rows_returned": entry.rows_returned,
        "bytes_read": entry.bytes_read,
        "sum_latency_us": entry.sum_latency_us,
        "avg_latency_us": entry.avg_latency_us(),
        "min_latency_us": entry.min_latency_us,
        "max_latency_us": entry.max_latency_us,
        "first_seen": entry.first_seen,
        "last_seen": entry.last_seen,
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::{ExecutionOutcome, StatementDigest};
    use super::*;

    fn list_queries(request: &SummaryRequest<'_>) -> Vec<String> {
        let entries = SummaryEntries::new(10);
        for (text, database, micros) in [("a", "x", 5), ("b", "x", 9), ("c", "y", 7), ("a", "x", 5)]
        {
            let outcome = ExecutionOutcome {
                duration: Duration::from_micros(micros),
                ..ExecutionOutcome::default()
            };
            let describe = || (text.to_string(), text.to_string(), "select");
            entries.record(
                StatementDigest::from_text(text),
                database,
                0,
                outcome,
                describe,
            );
        }
        let document = request.to_json(Some(&entries));
        let list = document["statements"].as_array().unwrap();
        let text = |entry: &Value| entry["normalized_query"].as_str().unwrap().to_string();
        list.iter().map(text).collect()
    }

    #[test]
    fn entries_are_sorted_filtered_and_limited() {
        assert_eq!(list_queries(&SummaryRequest::default()), ["a", "b", "c"]);
        let sorted_by = |sort| SummaryRequest {
            sort: SortKey::parse(sort).unwrap(),
            ..SummaryRequest::default()
        };
        assert_eq!(list_queries(&sorted_by("avg_latency")), ["b", "c", "a"]);
        assert_eq!(list_queries(&sorted_by("exec_count"))[0], "a");
        let ascending = SummaryRequest {
            ascending: true,
            limit: 1,
            ..sorted_by("latency_max")
        };
        assert_eq!(list_queries(&ascending), ["a"]);
        let database_filter = SummaryRequest {
            database: Some("y"),
            ..SummaryRequest::default()
        };
        assert_eq!(list_queries(&database_filter), ["c"]);
        let type_filter = SummaryRequest {
            stmt_type: Some("delete"),
            ..SummaryRequest::default()
        };
        assert!(list_queries(&type_filter).is_empty());
        assert!(SortKey::parse("name").is_err());
    }

    #[test]
    fn disabled_summary_lists_nothing() {
        assert_eq!(
            SummaryRequest::default().to_json(None),
            json!({ "statements": [] })
        );
    }
}
