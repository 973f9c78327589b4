//! Looks up the measurements, fields and tag keys that a read may return.
//!
//! They come from the present schema, which has all that a snapshot has, until something is deleted or dropped. A later
//! read of the same script must then ask the snapshot.

use query::error::QueryError;
use query::scan::{FieldType, TableName, TimeSpan};
use storage::{FieldSelection, SeriesFilter};

use crate::BucketReader;

/// The fields and tag keys of one measurement, each sorted.
pub struct Columns {
    pub fields: Vec<(String, FieldType)>,
    pub tag_keys: Vec<String>,
}

impl BucketReader<'_> {
    /// The measurements of the bucket in which a series may match `filter`, sorted.
    pub(crate) fn measurements(&self, filter: &SeriesFilter) -> Vec<String> {
        let policy = Some(self.policy.as_str());
        let mut measurements = self.schema.measurements_for(&self.database, policy, filter);
        if let Some(snapshot) = self.reader.snapshot() {
            measurements.extend(snapshot.measurements());
            measurements.sort();
            measurements.dedup();
        }
        measurements
    }

    /// `None` if the measurement does not exist.
    pub(crate) fn columns(
        &self,
        name: &TableName,
        time: TimeSpan,
        selection: FieldSelection<'_>,
    ) -> Result<Option<Columns>, QueryError> {
        let present = self.present_columns(name, time, selection)?;

        // This check comes second, so that it also notices a delete during the lookup.
        let kept = self
            .reader
            .snapshot()
            .and_then(|snapshot| snapshot.find(name))
            .filter(|kept| present.is_none() || kept.is_outdated());
        let Some(kept) = kept else {
            return Ok(present);
        };

        Ok(Some(Columns {
            fields: kept.fields_in(time, selection),
            tag_keys: kept.tag_keys().into_iter().collect(),
        }))
    }

    fn present_columns(
        &self,
        name: &TableName,
        time: TimeSpan,
        selection: FieldSelection<'_>,
    ) -> Result<Option<Columns>, QueryError> {
        let Some(info) = self.schema.table(name, selection) else {
            return Ok(None);
        };

        // The type of a field may differ between shard groups, and only those of the range count.
        let fields = if info.other_types.is_empty() {
            info.fields
        } else {
            self.schema.fields_in(name, time, selection, self.context)?
        };
        Ok(Some(Columns {
            fields,
            tag_keys: info.tag_keys,
        }))
    }
}
