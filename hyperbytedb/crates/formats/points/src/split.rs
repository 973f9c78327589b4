//! Splits large batches into smaller ones.

use std::ops::Range;

use crate::batch::{Batch, FieldColumn, Strings, Table, Values};

/// The size of a row in addition to its fields: its time and its series.
const ROW_BYTES: usize = 12;

impl Batch {
    /// Splits the batch into batches of at most `max_bytes` bytes, keeping the row order. A row that exceeds the
    /// limit gets a batch of its own. Tag sets do not count towards the size.
    #[must_use]
    pub fn split(self, max_bytes: usize) -> Vec<Batch> {
        if self.tables.iter().map(Table::bytes).sum::<usize>() <= max_bytes {
            return vec![self];
        }
        let mut batches = Vec::new();
        let mut current = Batch::default();
        let mut bytes = 0;
        for table in &self.tables {
            let mut start = 0;
            for row in 0..table.rows() {
                let row_bytes = table.row_bytes(row);
                if bytes > 0 && bytes + row_bytes > max_bytes {
                    if start < row {
                        current.tables.push(table.slice(start..row));
                    }
                    batches.push(std::mem::take(&mut current));
                    start = row;
                    bytes = 0;
                }
                bytes += row_bytes;
            }
            if start < table.rows() {
                current.tables.push(table.slice(start..table.rows()));
            }
        }
        if !current.tables.is_empty() {
            batches.push(current);
        }
        batches
    }
}

impl Table {
    fn bytes(&self) -> usize {
        let fields = self.fields.iter().map(|field| match &field.values {
            Values::String(values) => values.data.len() + 4 * values.len(),
            Values::Boolean(values) => values.len(),
            values => 8 * values.len(),
        });
        ROW_BYTES * self.rows() + fields.sum::<usize>()
    }

    fn row_bytes(&self, row: usize) -> usize {
        let fields = self.fields.iter().map(|field| match &field.values {
            Values::String(values) => values.get(row).len() + 4,
            Values::Boolean(_) => 1,
            _ => 8,
        });
        ROW_BYTES + fields.sum::<usize>()
    }

    /// Copies a range of rows, keeping only the series that they use.
    #[must_use]
    pub fn slice(&self, rows: Range<usize>) -> Table {
        let mut new_indexes = vec![None; self.series.len()];
        let mut series = Vec::new();
        let remapped = self.series_indexes[rows.clone()].iter().map(|old_index| {
            *new_indexes[*old_index as usize].get_or_insert_with(|| {
                series.push(self.series[*old_index as usize].clone());
                series.len() as u32 - 1
            })
        });
        let series_indexes = remapped.collect();
        let fields = self.fields.iter().map(|field| FieldColumn {
            name: field.name.clone(),
            values: field.values.slice(rows.clone()),
            present: field
                .present
                .as_ref()
                .map(|present| present[rows.clone()].to_vec()),
        });
        Table {
            measurement: self.measurement.clone(),
            series_indexes,
            times: self.times[rows.clone()].to_vec(),
            // Columns without any value are left out.
            fields: fields.filter(FieldColumn::has_values).collect(),
            series,
        }
    }
}

impl FieldColumn {
    fn has_values(&self) -> bool {
        let present = self.present.as_ref();
        present.is_none_or(|present| present.iter().any(|is_present| *is_present))
    }
}

impl Values {
    fn slice(&self, rows: Range<usize>) -> Values {
        match self {
            Values::Float(values) => Values::Float(values[rows].to_vec()),
            Values::Integer(values) => Values::Integer(values[rows].to_vec()),
            Values::Unsigned(values) => Values::Unsigned(values[rows].to_vec()),
            Values::Boolean(values) => Values::Boolean(values[rows].to_vec()),
            Values::String(values) => {
                let mut slice = Strings::default();
                rows.for_each(|row| slice.push(values.get(row)));
                Values::String(slice)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::Batch;
    use crate::line_protocol::{DecodeOptions, decode};

    /// All rows as lines, sorted.
    fn sorted_lines(batches: &[Batch]) -> Vec<Vec<u8>> {
        let mut lines = Vec::new();
        for table in batches.iter().flat_map(|batch| &batch.tables) {
            for row in 0..table.rows() {
                let mut line = Vec::new();
                table.write_row(row, &mut line).unwrap();
                lines.push(line);
            }
        }
        lines.sort();
        lines
    }

    #[test]
    fn split_preserves_rows_and_respects_limit() {
        let lines: String = (0..500)
            .map(|row| match row % 5 {
                0 => format!("m,h={} v={row} {row}\n", row % 7),
                1 => format!("m,h={} s=\"{}\" {row}\n", row % 7, "x".repeat(row)),
                2 => format!("n b=true,v={row}i {row}\n"),
                3 => format!("n u={row}u {row}\n"),
                _ => format!("m,h={} v={row},s=\"\" {row}\n", row % 7),
            })
            .collect();
        let batch = decode(lines.as_bytes(), &DecodeOptions::default()).batch;
        let expected = sorted_lines(std::slice::from_ref(&batch));
        assert_eq!(sorted_lines(&batch.clone().split(usize::MAX)), expected);
        for max_bytes in [0, 1, 100, 1000, 20_000] {
            let chunks = batch.clone().split(max_bytes);
            assert!(chunks.len() > 1);
            assert_eq!(sorted_lines(&chunks), expected, "at most {max_bytes}");
            for chunk in &chunks {
                let bytes: usize = chunk.tables.iter().map(super::Table::bytes).sum();
                assert!(bytes <= max_bytes || chunk.rows() == 1);
                assert!(chunk.tables.iter().all(|table| !table.fields.is_empty()));
            }
        }
    }
}
