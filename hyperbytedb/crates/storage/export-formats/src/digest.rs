//! Digests of values, which show whether another database holds the same points.

use std::collections::BTreeMap;

use bytes::Bytes;
use points::digest::{ValueDigest, visit_digests};
use points::{FieldType, TagSet};
use serde_json::{Value, json};
use storage::{Engine, PointOrder, StorageError, TableName};

use super::{CHUNK_BYTES, ExportRequest, list_tables};

/// The values that a digest covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DigestGranularity {
    Measurement,
    /// One field of one series, with values of one type.
    Field,
}

/// The digests of one series by field and type.
type FieldDigests = BTreeMap<(String, FieldType), ValueDigest>;

/// Writes a line of JSON for each digest, with the members `values` and `sum` (hexadecimal). See [`visit_digests`].
///
/// # Errors
/// When the database does not exist, or a file is corrupt.
pub fn write_digests(
    engine: &Engine,
    request: &ExportRequest,
    granularity: DigestGranularity,
    memory_bytes_max: usize,
    send: &mut dyn FnMut(Bytes) -> bool,
) -> Result<(), StorageError> {
    engine.flush()?;
    let listing = list_tables(engine, request)?;

    let mut lines = LineBuffer {
        send,
        text: Vec::new(),
        is_connected: true,
    };

    for (name, stored_table) in &listing.tables {
        let mut total = ValueDigest::default();
        let mut series = TagSet::default();
        let mut fields = FieldDigests::new();

        let snapshot = listing.snapshot(engine, stored_table, request.time)?;
        snapshot.visit_points(None, PointOrder::BySeries, memory_bytes_max, &mut |table| {
            visit_digests(&table, &mut |series_index, field, digest| {
                total.add(digest);
                if granularity == DigestGranularity::Field {
                    if table.series[series_index] != series {
                        lines.push_series(name, &series, &std::mem::take(&mut fields));
                        series.clone_from(&table.series[series_index]);
                    }
                    let key = (field.name.clone(), field.field_type());
                    fields.entry(key).or_default().add(digest);
                }
            });
            // There may be no line for a long time, so ask whether to go on.
            lines.is_connected = lines.is_connected && (lines.send)(Bytes::new());
            lines.is_connected
        })?;

        match granularity {
            DigestGranularity::Field => lines.push_series(name, &series, &fields),
            DigestGranularity::Measurement if total.values > 0 => {
                lines.push(name, &json!({}), total);
            }
            DigestGranularity::Measurement => {}
        }
        if !lines.is_connected {
            return Ok(());
        }
    }

    (lines.send)(lines.text.into());
    Ok(())
}

/// Buffers output lines and sends them in chunks.
struct LineBuffer<'a> {
    send: &'a mut dyn FnMut(Bytes) -> bool,
    text: Vec<u8>,
    is_connected: bool,
}

impl LineBuffer<'_> {
    fn push_series(&mut self, name: &TableName, series: &TagSet, fields: &FieldDigests) {
        for ((field, field_type), digest) in fields {
            let tags: BTreeMap<&str, &str> = series.0.iter().map(|(k, v)| (&**k, &**v)).collect();
            let labels = json!({"tags": tags, "field": field, "type": field_type.to_string()});
            self.push(name, &labels, *digest);
        }
    }

    /// Adds a line with a digest. `labels` identifies the series and field, and is empty for a whole measurement.
    fn push(&mut self, name: &TableName, labels: &Value, digest: ValueDigest) {
        let mut line = json!({"rp": name.policy, "measurement": name.measurement});
        if let (Some(line), Some(part)) = (line.as_object_mut(), labels.as_object()) {
            line.extend(part.clone());
            line.insert("values".into(), digest.values.into());
            line.insert("sum".into(), format!("{:032x}", digest.sum).into());
        }
        self.text.extend_from_slice(line.to_string().as_bytes());
        self.text.push(b'\n');
        if self.text.len() >= CHUNK_BYTES {
            self.is_connected = (self.send)(std::mem::take(&mut self.text).into());
        }
    }
}
