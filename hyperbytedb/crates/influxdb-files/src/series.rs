//! One series: its fields, zipped into rows by time.

use crate::field::Field;
use crate::files::Files;
use crate::rows::{Column, Rows};
use crate::series_key::{self, SeriesKey};
use crate::text::text;
use crate::{FieldType, Reason, Values};

/// The maximum number of values in a batch: rows times fields.
const PIECE: usize = 65_536;
/// A batch with this many bytes of strings takes no more rows.
const PIECE_TEXT: usize = 8 << 20;

#[derive(Debug)]
pub(crate) struct Series {
    key: SeriesKey,
    /// By name, then by type.
    fields: Vec<Field>,
    /// Reused for the times of rows.
    times: Vec<i64>,
}

impl Series {
    /// Takes the next series from all files that have it.
    pub fn take(files: &mut Files) -> Option<Self> {
        let series = loop {
            let key = files.current()?.to_vec();
            match series_key::split_field(&key) {
                Some((series, _)) => break series.to_vec(),
                None => drop(files.take(&key, Some(Reason::Key))),
            }
        };
        let mut own = Self {
            key: SeriesKey::parse(&text(&series)),
            fields: Vec::new(),
            times: Vec::new(),
        };
        while let Some(key) = files.current()
            && let Some((part, name)) = series_key::split_field(key)
            && part == series
        {
            let (key, name) = (key.to_vec(), text(name).into_owned());
            let reason = str::from_utf8(&key).err().map(|_| Reason::Name);
            for (field_type, origin) in files.take(&key, reason) {
                own.field(&name, &key, field_type).add(origin);
            }
        }
        Some(own)
    }

    fn field(&mut self, name: &str, key: &[u8], field_type: FieldType) -> &mut Field {
        let place =
            |field: &Field| (field.name.as_str(), field.field_type()).cmp(&(name, field_type));
        let index = self.fields.binary_search_by(place);
        let index = index.unwrap_or_else(|index| {
            let field = Field::new(name.to_string(), text(key).into_owned(), field_type);
            self.fields.insert(index, field);
            index
        });
        &mut self.fields[index]
    }

    /// The next rows. `None` at the end of the series.
    pub fn next(&mut self, files: &mut Files) -> Option<Rows> {
        let most = (PIECE / self.fields.len().max(1)).max(1);
        let values = |field: &Field| Column::new(Values::new(field.field_type()));
        let mut columns: Vec<Column> = self.fields.iter().map(values).collect();
        let mut times = Vec::new();
        while times.len() < most && text_size(&columns) < PIECE_TEXT {
            for field in &mut self.fields {
                field.refill(files);
            }
            let room = most - times.len();
            let more = self.append_same(room, &mut times, &mut columns)
                || self.zip(room, &mut times, &mut columns);
            if !more {
                break;
            }
        }
        if times.is_empty() {
            return None;
        }
        let names = self.fields.iter().map(|field| field.name.clone());
        let fields = names.zip(columns).filter(|(_, column)| !column.is_empty());
        Some(Rows {
            measurement: self.key.measurement.clone(),
            tags: self.key.tags.clone(),
            times,
            fields: fields.collect(),
        })
    }

    /// Appends rows without a comparison of times where all fields have the same ones, which is the usual case. Fields
    /// whose points have ended may be among them. Returns false where times differ.
    fn append_same(&mut self, room: usize, times: &mut Vec<i64>, columns: &mut [Column]) -> bool {
        let mut all = self.fields.iter().map(Field::times);
        let Some(same) = all.find(|times| !times.is_empty()) else {
            return false;
        };
        if !all.all(|times| times.is_empty() || times == same) {
            return false;
        }
        let count = room.min(same.len());
        times.extend_from_slice(&same[..count]);
        for (field, column) in self.fields.iter_mut().zip(columns) {
            if field.times().is_empty() {
                column.append_missing(count);
            } else {
                column.append(&field.points.values, field.next..field.next + count);
                field.next += count;
            }
        }
        true
    }

    /// Appends rows up to the time until which the points of all fields are known. Returns false at the end.
    fn zip(&mut self, room: usize, times: &mut Vec<i64>, columns: &mut [Column]) -> bool {
        let last = self.fields.iter().filter_map(|field| field.times().last());
        let Some(last) = last.min().copied() else {
            return false;
        };
        let rows = &mut self.times;
        rows.clear();
        for field in &self.fields {
            // More would not fit, whatever the times of the other fields.
            let known = field.times().iter().take(room);
            rows.extend(known.take_while(|time| **time <= last));
        }
        rows.sort();
        rows.dedup();
        rows.truncate(room);
        times.extend_from_slice(rows);
        for (field, column) in self.fields.iter_mut().zip(columns) {
            place(field, rows, column);
        }
        true
    }
}

/// Appends the values of a field at the times of rows.
fn place(field: &mut Field, rows: &[i64], column: &mut Column) {
    let mut row = 0;
    while row < rows.len() {
        let pairs = rows[row..].iter().zip(field.times());
        let same = pairs.take_while(|(row, time)| row == time).count();
        column.append(&field.points.values, field.next..field.next + same);
        field.next += same;
        row += same;
        let next = field.times().first();
        let missing = rows[row..].iter().take_while(|row| Some(*row) != next);
        let missing = missing.count();
        column.append_missing(missing);
        row += missing;
    }
}

fn text_size(columns: &[Column]) -> usize {
    columns.iter().map(|column| column.values.text_size()).sum()
}
