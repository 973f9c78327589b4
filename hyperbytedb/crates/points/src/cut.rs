//! Splits large batches into smaller ones.

use std::ops::Range;

use crate::batch::{Batch, FieldColumn, Strings, Table, Values};

/// The size of a row in addition to its fields: its time and its series.
const ROW_BYTES: usize = 12;

impl Batch {
    /// Returns the same rows in the same order, in batches of at most `bytes_max` bytes, or of one row. Tag sets do not
    /// count.
    #[must_use]
    pub fn cut(self, bytes_max: usize) -> Vec<Batch> {
        if self.tables.iter().map(Table::bytes).sum::<usize>() <= bytes_max {
            return vec![self];
        }
        let mut pieces = Vec::new();
        let (mut piece, mut bytes) = (Batch::default(), 0);
        for table in &self.tables {
            let mut begin = 0;
            for row in 0..table.rows() {
                let more = table.row_bytes(row);
                if bytes > 0 && bytes + more > bytes_max {
                    if begin < row {
                        piece.tables.push(table.slice(begin..row));
                    }
                    pieces.push(std::mem::take(&mut piece));
                    (begin, bytes) = (row, 0);
                }
                bytes += more;
            }
            if begin < table.rows() {
                piece.tables.push(table.slice(begin..table.rows()));
            }
        }
        if !piece.tables.is_empty() {
            pieces.push(piece);
        }
        pieces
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

    /// Some of the rows, with only their series.
    #[must_use]
    pub fn slice(&self, rows: Range<usize>) -> Table {
        let mut places = vec![None; self.series.len()];
        let mut series = Vec::new();
        let of_rows = self.series_of_row[rows.clone()].iter().map(|old| {
            *places[*old as usize].get_or_insert_with(|| {
                series.push(self.series[*old as usize].clone());
                series.len() as u32 - 1
            })
        });
        let series_of_row = of_rows.collect();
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
            series_of_row,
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
        present.is_none_or(|present| present.iter().any(|there| *there))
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
    fn lines_of(batches: &[Batch]) -> Vec<Vec<u8>> {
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
    fn pieces_have_the_rows_of_the_whole() {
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
        let whole = lines_of(std::slice::from_ref(&batch));
        assert_eq!(lines_of(&batch.clone().cut(usize::MAX)), whole);
        for bytes_max in [0, 1, 100, 1000, 20_000] {
            let pieces = batch.clone().cut(bytes_max);
            assert!(pieces.len() > 1);
            assert_eq!(lines_of(&pieces), whole, "at most {bytes_max}");
            for piece in &pieces {
                let bytes: usize = piece.tables.iter().map(super::Table::bytes).sum();
                assert!(bytes <= bytes_max || piece.rows() == 1);
                assert!(piece.tables.iter().all(|table| !table.fields.is_empty()));
            }
        }
    }
}
