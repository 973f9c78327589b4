//! The points of a series as rows, with one column per field.

use std::ops::Range;

use crate::Values;

/// Rows of one series, sorted by time.
#[derive(Debug, Clone, PartialEq)]
pub struct SeriesRows {
    pub measurement: String,
    /// Tag keys and values without escapes, in the order of the series' key.
    pub tags: Vec<(String, String)>,
    /// Nanoseconds since 1970, without duplicates.
    pub times: Vec<i64>,
    /// Fields sorted by name, each with at least one value. A field whose type has changed appears once per type.
    pub fields: Vec<(String, Column)>,
}

/// The values of a field, one for each row.
#[derive(Debug, Clone, PartialEq)]
pub struct Column {
    pub values: Values,
    /// Which rows have the field; `None` if all do. The other rows hold a default value in `values`.
    pub present: Option<Vec<bool>>,
}

impl Column {
    pub(crate) fn new(values: Values) -> Self {
        Self {
            values,
            present: None,
        }
    }

    /// Whether no row has the field.
    pub(crate) fn is_empty(&self) -> bool {
        match &self.present {
            Some(present) => !present.contains(&true),
            None => self.values.is_empty(),
        }
    }

    pub(crate) fn append(&mut self, values: &Values, range: Range<usize>) {
        if let Some(present) = &mut self.present {
            present.resize(present.len() + range.len(), true);
        }
        self.values.append(values, range);
    }

    /// Appends rows that do not have the field.
    pub(crate) fn append_missing(&mut self, count: usize) {
        if count == 0 {
            return;
        }
        let length = self.values.len();
        let present = self.present.get_or_insert_with(|| vec![true; length]);
        present.resize(length + count, false);
        self.values.append_missing(count);
    }
}
