//! What a merge has found. The node sends this for each batch, and the command adds it up.

use std::collections::{BTreeMap, BTreeSet};

use points::{TagSet, TimeSpan};
use serde::{Deserialize, Serialize};

/// With missing values in more series than this, a merge lists only their measurements.
pub const MAX_LISTED_SERIES: usize = 50;

/// The response of `/api/v1/merge`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MergeReport {
    /// The current name of the database; `None` if the node has no such database.
    pub database: Option<String>,
    pub has_policy: bool,
    #[serde(flatten)]
    pub findings: MergeFindings,
}

/// How the values of a source compare with those of one retention policy.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct MergeFindings {
    /// The missing values, by measurement.
    pub measurements: BTreeMap<String, MissingValues>,
    /// The same by series key. If it has more than [`MAX_LISTED_SERIES`] entries, it may be incomplete.
    pub series: BTreeMap<String, MissingValues>,
    /// The number of values for which the node has another one.
    pub different: u64,
    /// The number of values that are older than the policy keeps them.
    pub expired: u64,
    /// By measurement, the fields whose missing values have another type than values that the node has.
    pub mixed_fields: BTreeMap<String, BTreeSet<String>>,
}

/// Values that the node lacks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MissingValues {
    pub fields: BTreeSet<String>,
    pub count: u64,
    /// The times of the first and the last value.
    pub time: TimeSpan,
}

impl MergeFindings {
    /// The number of missing values.
    #[must_use]
    pub fn missing(&self) -> u64 {
        self.measurements.values().map(|values| values.count).sum()
    }

    /// Adds the findings of another batch.
    pub fn add(&mut self, other: Self) {
        for (measurement, values) in other.measurements {
            add_values(&mut self.measurements, measurement, values);
        }
        for (key, values) in other.series {
            if self.lists_series() {
                add_values(&mut self.series, key, values);
            }
        }
        for (measurement, fields) in other.mixed_fields {
            self.mixed_fields
                .entry(measurement)
                .or_default()
                .extend(fields);
        }

        self.different += other.different;
        self.expired += other.expired;
    }

    pub(super) fn add_missing(
        &mut self,
        measurement: &str,
        tags: &TagSet,
        field: &str,
        count: u64,
        time: TimeSpan,
    ) {
        let values = MissingValues {
            fields: BTreeSet::from([field.to_string()]),
            count,
            time,
        };

        if self.lists_series() {
            let key = tags.series_key(measurement);
            add_values(&mut self.series, key, values.clone());
        }
        add_values(&mut self.measurements, measurement.to_string(), values);
    }

    fn lists_series(&self) -> bool {
        self.series.len() <= MAX_LISTED_SERIES
    }
}

fn add_values(all: &mut BTreeMap<String, MissingValues>, name: String, values: MissingValues) {
    let Some(known) = all.get_mut(&name) else {
        all.insert(name, values);
        return;
    };

    known.fields.extend(values.fields);
    known.count += values.count;
    known.time = known.time.hull(values.time);
}
