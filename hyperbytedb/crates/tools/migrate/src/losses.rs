//! The parts of a source that are not copied, or not copied exactly.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The loss reason for points that have expired in InfluxDB too.
pub const EXPIRED: &str = "older than the retention policy keeps points";
/// The loss reason for points that have expired only because a client shortened the retention policy.
pub const EXPIRED_BY_CLIENT: &str =
    "older than the duration that a client has given the retention policy here";
/// The loss reason for points that InfluxDB retains but the node would expire.
pub const EXPIRED_ON_NODE: &str =
    "the retention policy here is shorter than in InfluxDB: lengthen it and run again";
/// The loss reason for invalid UTF-8 strings, which are copied with replacement characters.
pub const NOT_UTF8: &str =
    "texts that are not UTF-8 have U+FFFD for each wrong byte, as in InfluxDB's JSON";
/// The same for measurements, keys and tag values.
pub const NAME_NOT_UTF8: &str = "names or tag values that are not UTF-8 have U+FFFD for each wrong byte, so series that \
    differed only in such bytes may have merged";

/// How the reasons of [`influxdb_files::Error::Read`] and [`influxdb_files::CorruptionKind::ReadFailed`] begin. The state
/// file has only their texts.
const READ_ERROR_STARTS: [&str; 2] = ["cannot read ", "reading failed "];

pub struct DataLoss {
    /// The number of values, or of corrupt parts.
    pub count: u64,
    pub reason: String,
    pub location: String,
}

/// Losses by reason.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LossSummary(pub BTreeMap<String, LossTotal>);

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LossTotal {
    pub count: u64,
    /// The location of the first loss.
    #[serde(rename = "place")]
    pub location: String,
}

impl LossSummary {
    /// Returns true if any loss affects data that can still be queried in InfluxDB.
    pub fn is_serious(&self) -> bool {
        let harmless = [EXPIRED, EXPIRED_BY_CLIENT, NOT_UTF8, NAME_NOT_UTF8];
        self.0.keys().any(|reason| !harmless.contains(&&**reason))
    }

    /// Returns true if the disk did not deliver something, which it may do the next time.
    pub fn has_read_error(&self) -> bool {
        self.0.keys().any(|reason| {
            READ_ERROR_STARTS
                .iter()
                .any(|start| reason.starts_with(start))
        })
    }

    /// A line of the report for each reason.
    pub fn report_lines(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(|(reason, loss)| {
            let is_repair = [NOT_UTF8, NAME_NOT_UTF8].contains(&&**reason);
            let outcome = if is_repair { "repaired" } else { "not copied" };
            format!(
                "{outcome}: {} × {reason}; first: {}",
                loss.count, loss.location
            )
        })
    }

    pub fn add(&mut self, loss: DataLoss) {
        let total = self.0.entry(loss.reason).or_insert_with(|| LossTotal {
            count: 0,
            location: loss.location,
        });
        total.count += loss.count;
    }

    pub fn extend(&mut self, other: &Self) {
        for (reason, total) in &other.0 {
            self.add(DataLoss {
                count: total.count,
                reason: reason.clone(),
                location: total.location.clone(),
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::ErrorKind;

    use influxdb_files::{CorruptionKind, Error};

    use super::*;

    #[test]
    fn error_of_the_disk_is_a_read_error_and_corruption_is_not() {
        let cannot_open = Error::Read {
            path: "01.tsm".into(),
            source: ErrorKind::TimedOut.into(),
        };
        for (reason, expected) in [
            (cannot_open.to_string(), true),
            (
                CorruptionKind::ReadFailed(ErrorKind::TimedOut).to_string(),
                true,
            ),
            (CorruptionKind::Truncated.to_string(), false),
        ] {
            let losses = LossSummary([(reason, LossTotal::default())].into());
            assert_eq!(losses.has_read_error(), expected, "{losses:?}");
        }
    }
}
