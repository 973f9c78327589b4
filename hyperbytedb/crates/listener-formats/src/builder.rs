//! Combines many small batches, to avoid one write per datagram.

use std::collections::HashMap;

use points::{Batch, FieldColumn, FieldType, Strings, Table, TagSet, Values};

/// Collects points. Tables of the same measurement with the same fields are merged. Others stay separate, so that
/// missing fields use no memory.
#[derive(Debug, Default)]
pub struct BatchBuilder {
    tables: Vec<TableBuffer>,
    /// The index of each table by its shape.
    index: HashMap<TableShape, usize>,
    points: usize,
}

/// The measurement and fields of a table.
type TableShape = (String, Vec<(String, FieldType)>);

#[derive(Debug)]
struct TableBuffer {
    table: Table,
    series: HashMap<TagSet, u32>,
}

impl BatchBuilder {
    /// The number of points collected so far.
    pub fn points(&self) -> usize {
        self.points
    }

    /// Appends all points of a batch.
    pub fn add(&mut self, batch: Batch) {
        for mut table in batch.tables {
            self.points += table.rows();
            table.fields.sort_by(|a, b| field_key(a).cmp(&field_key(b)));
            let fields = table
                .fields
                .iter()
                .map(|field| (field.name.clone(), field.field_type()));
            let shape = (table.measurement.clone(), fields.collect());
            if let Some(index) = self.index.get(&shape) {
                self.tables[*index].append(table);
            } else {
                self.index.insert(shape, self.tables.len());
                self.tables.push(TableBuffer::new(table));
            }
        }
    }

    /// Returns all points as one batch and resets the builder.
    pub fn take(&mut self) -> Batch {
        let builder = std::mem::take(self);
        let tables = builder.tables.into_iter().map(|buffer| buffer.table);
        Batch {
            tables: tables.collect(),
        }
    }
}

fn field_key(field: &FieldColumn) -> (&str, FieldType) {
    (&field.name, field.field_type())
}

impl TableBuffer {
    fn new(table: Table) -> Self {
        let series = table.series.iter().cloned().zip(0..).collect();
        Self { table, series }
    }

    /// Appends a table of the same shape.
    fn append(&mut self, other: Table) {
        let table = &mut self.table;
        let mut series_ids = Vec::with_capacity(other.series.len());
        for tags in other.series {
            let next = u32::try_from(table.series.len()).unwrap_or(u32::MAX);
            let series_id = *self.series.entry(tags).or_insert_with_key(|tags| {
                table.series.push(tags.clone());
                next
            });
            series_ids.push(series_id);
        }
        let rows = table.times.len();
        let added_rows = other.times.len();
        table.series_indexes.extend(
            other
                .series_indexes
                .iter()
                .map(|series_id| series_ids[*series_id as usize]),
        );
        table.times.extend(other.times);
        for (field, other_field) in table.fields.iter_mut().zip(other.fields) {
            if field.present.is_some() || other_field.present.is_some() {
                let present = field.present.get_or_insert_with(|| vec![true; rows]);
                match other_field.present {
                    Some(other_present) => present.extend(other_present),
                    None => present.resize(rows + added_rows, true),
                }
            }
            append_values(&mut field.values, other_field.values);
        }
    }
}

/// Appends values of the same type.
fn append_values(target: &mut Values, other: Values) {
    match (target, other) {
        (Values::Float(target), Values::Float(other)) => target.extend(other),
        (Values::Integer(target), Values::Integer(other)) => target.extend(other),
        (Values::Unsigned(target), Values::Unsigned(other)) => target.extend(other),
        (Values::Boolean(target), Values::Boolean(other)) => target.extend(other),
        (Values::String(target), Values::String(other)) => append_strings(target, &other),
        // Tables of the same shape have the same types.
        (target, other) => target.pad(target.len() + other.len()),
    }
}

fn append_strings(target: &mut Strings, other: &Strings) {
    for row in 0..other.len() {
        target.push(other.get(row));
    }
}

#[cfg(test)]
mod tests {
    use points::line_protocol::{FieldValue, write_line};
    use points::{DecodeOptions, decode};
    use proptest::prelude::*;

    use super::*;

    fn decode_batch(text: &str) -> Batch {
        let decoded = decode(text.as_bytes(), &DecodeOptions::default());
        assert_eq!(decoded.failed_lines, 0, "{text}");
        decoded.batch
    }

    /// The lines of a batch, in no particular order.
    fn lines(batch: &Batch) -> Vec<String> {
        let mut lines = Vec::new();
        for table in &batch.tables {
            for row in 0..table.rows() {
                let tags = &table.series[table.series_indexes[row] as usize];
                let present = table.fields.iter().filter(|field| field.is_present(row));
                let fields = present.map(|field| {
                    let value = FieldValue::from_column(&field.values, row).unwrap();
                    (field.name.as_str(), value)
                });
                let mut fields: Vec<_> = fields.collect();
                fields.sort_by_key(|(name, _)| *name);
                let mut line = Vec::new();
                let time = Some(table.times[row]);
                write_line(&mut line, &table.measurement, tags, fields, time).unwrap();
                lines.push(String::from_utf8(line).unwrap());
            }
        }
        lines.sort();
        lines
    }

    #[test]
    fn tables_with_same_shape_are_merged() {
        let mut builder = BatchBuilder::default();
        builder.add(decode_batch("m,h=a v=1,w=\"x\" 1\nn v=1i 1"));
        builder.add(decode_batch("m,h=b w=\"y\",v=2 2\nm,h=a v=3,w=\"z\" 3"));
        assert_eq!(builder.points(), 4);
        let batch = builder.take();
        assert_eq!(batch.tables.len(), 2);
        assert_eq!(batch.tables[0].series.len(), 2);
        assert_eq!(batch.tables[0].series_indexes, [0, 1, 0]);
        assert_eq!(builder.points(), 0);
    }

    fn line() -> impl Strategy<Value = String> {
        let field = ("[a-c]", 0..4).prop_map(|(name, kind): (String, i32)| match kind {
            0 => format!("{name}=1.5"),
            1 => format!("{name}=2i"),
            2 => format!("{name}=\"s\""),
            _ => format!("{name}=true"),
        });
        let fields = proptest::collection::vec(field, 1..4);
        ("[mn]", "[xyz]", fields, 0..5).prop_map(|(measurement, tag, mut fields, time)| {
            fields.sort();
            fields.dedup_by(|a, b| a[..1] == b[..1]);
            format!("{measurement},t={tag} {} {time}", fields.join(","))
        })
    }

    proptest! {
        #[test]
        fn batching_preserves_all_points(packets in proptest::collection::vec(
            proptest::collection::vec(line(), 1..6), 1..8))
        {
            let mut builder = BatchBuilder::default();
            let mut expected = Vec::new();
            for packet in &packets {
                let batch = decode_batch(&packet.join("\n"));
                expected.extend(lines(&batch));
                builder.add(batch);
            }
            expected.sort();
            prop_assert_eq!(builder.points(), expected.len());
            prop_assert_eq!(lines(&builder.take()), expected);
        }
    }
}
