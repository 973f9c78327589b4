//! The response of `/api/v1/export?format=points`, which has one [`PointsLine`] of JSON on each line.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{Content, Tags, Time};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PointsLine {
    Points(SeriesPoints),
    /// The last line of a complete response.
    End {},
    /// The last line of a response that has failed.
    Error(String),
}

impl PointsLine {
    /// The line with its line break.
    #[must_use]
    pub fn to_text(&self) -> String {
        let json = serde_json::to_string(self).expect("all keys of a line are strings");
        json + "\n"
    }
}

/// Consecutive points of one series.
///
/// The lines of a series follow each other in the order of their times. Lines of other series come in between only if the
/// table has evicted files, which the node reads one slice of time after the other.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct SeriesPoints {
    pub tags: Tags,
    pub times: Vec<Time>,
    /// Each list has an entry for each time. A field that none of these points has is left out.
    pub fields: BTreeMap<String, Vec<Option<Content>>>,
}
