//! Lost files in the model. What a node concludes from a session is decided by the real rule.

use std::collections::BTreeSet;

use bytes::Bytes;
use proto::v1::SettleLossesRequest;
use storage::{Completeness, FinishedFetch, LostPoints, TableName, TimeSpan, Version};

use super::database::DiskState;
use super::points::{PointKey, VersionedValue};

/// The record of what a database lacks. Times are hours.
#[derive(Debug, Default, Clone, PartialEq)]
pub struct Losses {
    pub lost: BTreeSet<LostPoints>,
    pub warnings: BTreeSet<LostPoints>,
}

fn decode(report: &Bytes) -> Completeness {
    serde_json::from_slice(report).unwrap()
}

impl Losses {
    pub fn has_warning_for(&self, key: PointKey, value: VersionedValue) -> bool {
        self.warnings
            .iter()
            .any(|warning| warning.overlaps(&describe(&[(key, value)])))
    }
}

fn describe(values: &[(PointKey, VersionedValue)]) -> LostPoints {
    let hours: BTreeSet<i64> = values.iter().map(|(key, _)| key.hour.into()).collect();
    let versions = || values.iter().map(|(_, value)| Version(value.version));
    LostPoints {
        table: TableName {
            database: "db".into(),
            policy: "rp".into(),
            measurement: "m".into(),
        },
        created: Version::ZERO,
        times: hours
            .iter()
            .map(|hour| TimeSpan::new(*hour, *hour))
            .collect(),
        versions: (versions().min().unwrap(), versions().max().unwrap()),
    }
}

impl DiskState {
    /// Flushes, and loses a file with the values from a version on. Returns those values.
    pub fn lose_file(&mut self, since_version: u64) -> Vec<(PointKey, VersionedValue)> {
        self.flushed = self.last_position;
        let values = &mut self.points.values;
        let removed = values.extract_if(.., |_, value| value.version >= since_version);
        let removed: Vec<_> = removed.collect();
        if !removed.is_empty() {
            self.losses.lost.insert(describe(&removed));
        }
        removed
    }

    pub fn completeness(&self, has_gaps: bool) -> Bytes {
        let completeness = Completeness {
            is_in_initial_sync: self.is_syncing,
            has_gaps,
            lost: self.losses.lost.iter().cloned().collect(),
            warnings: self.losses.warnings.iter().cloned().collect(),
        };
        serde_json::to_vec(&completeness).unwrap().into()
    }

    /// Returns true if the source is damaged. With `always_inherits`, a node that closes a gap takes over losses too.
    pub fn settle_losses(&mut self, request: &SettleLossesRequest, always_inherits: bool) -> bool {
        let fetch = FinishedFetch {
            lost: decode(&request.local).lost,
            source: request.source.iter().map(decode).collect(),
            is_source_up_to_date: request.is_source_up_to_date,
            replaces_writes: request.replaces_writes,
        };
        let purged_below = Version(self.points.purged_below);
        let settlement = fetch.settle(self.is_syncing || always_inherits, purged_below);

        let losses = &mut self.losses;
        losses
            .lost
            .retain(|lost| !settlement.restored.contains(lost));
        losses.lost.extend(settlement.inherited);
        losses.warnings.extend(settlement.warnings);
        settlement.is_source_damaged
    }

    pub fn warn_of_losses(&mut self, damaged_sources: &[Bytes]) {
        let purged_below = Version(self.points.purged_below);
        for source in damaged_sources.iter().map(decode) {
            self.losses
                .warnings
                .extend(source.recent_losses(purged_below).cloned());
        }
    }
}
