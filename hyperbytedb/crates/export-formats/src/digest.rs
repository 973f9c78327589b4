//! Digests of values, which show whether another database holds the same points.

use std::collections::BTreeMap;

use bytes::Bytes;
use points::digest::{ValueDigest, visit_digests};
use points::{FieldType, TagSet};
use serde_json::{Value, json};
use storage::{Engine, StorageError, TableName};

use super::{Asked, CHUNK_BYTES, tables};

/// The values that a digest covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Each {
    Measurement,
    /// One field of one series, with values of one type.
    Field,
}

/// The digests of one series by field and type.
type Fields = BTreeMap<(String, FieldType), ValueDigest>;

/// Writes a line of JSON for each digest, with the members `values` and `sum` (hexadecimal). See [`visit_digests`].
///
/// # Errors
/// When the database does not exist, or a file is corrupt.
pub fn write_digests(
    engine: &Engine,
    asked: &Asked,
    each: Each,
    send: &mut dyn FnMut(Bytes) -> bool,
) -> Result<(), StorageError> {
    engine.flush()?;
    let (_, tables) = tables(engine, asked)?;
    let mut lines = Lines {
        send,
        text: Vec::new(),
        goes_on: true,
    };
    for (name, exported) in &tables {
        let mut total = ValueDigest::default();
        let (mut series, mut fields) = (TagSet::default(), Fields::new());
        engine.visit_points(exported, asked.time, &mut |table| {
            visit_digests(&table, &mut |at, field, digest| {
                total.add(digest);
                if each == Each::Field {
                    if table.series[at] != series {
                        lines.push_series(name, &series, &std::mem::take(&mut fields));
                        series.clone_from(&table.series[at]);
                    }
                    let key = (field.name.clone(), field.field_type());
                    fields.entry(key).or_default().add(digest);
                }
            });
            lines.goes_on
        })?;
        match each {
            Each::Field => lines.push_series(name, &series, &fields),
            Each::Measurement if total.values > 0 => lines.push(name, &json!({}), total),
            Each::Measurement => {}
        }
        if !lines.goes_on {
            return Ok(());
        }
    }
    (lines.send)(lines.text.into());
    Ok(())
}

/// Buffers output lines and sends them in chunks.
struct Lines<'a> {
    send: &'a mut dyn FnMut(Bytes) -> bool,
    text: Vec<u8>,
    goes_on: bool,
}

impl Lines<'_> {
    fn push_series(&mut self, name: &TableName, series: &TagSet, fields: &Fields) {
        for ((field, field_type), digest) in fields {
            let tags: BTreeMap<&str, &str> = series.0.iter().map(|(k, v)| (&**k, &**v)).collect();
            let part = json!({"tags": tags, "field": field, "type": field_type.to_string()});
            self.push(name, &part, *digest);
        }
    }

    /// Adds a line for the digest of a measurement, or of the given part of it.
    fn push(&mut self, name: &TableName, part: &Value, digest: ValueDigest) {
        let mut line = json!({"rp": name.policy, "measurement": name.measurement});
        if let (Some(line), Some(part)) = (line.as_object_mut(), part.as_object()) {
            line.extend(part.clone());
            line.insert("values".into(), digest.values.into());
            line.insert("sum".into(), format!("{:032x}", digest.sum).into());
        }
        self.text.extend_from_slice(line.to_string().as_bytes());
        self.text.push(b'\n');
        if self.text.len() >= CHUNK_BYTES {
            self.goes_on = (self.send)(std::mem::take(&mut self.text).into());
        }
    }
}
