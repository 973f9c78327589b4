//! Tags in columns, and the series that they form.

use foldhash::{HashMap, HashMapExt};

use super::column::read_integers;
use super::reader::{MsgpackItem, MsgpackReader};
use super::table::{check_row_count, map_array};
use super::{ColumnarError, Result};
use crate::batch::{TAG_OVERHEAD_BYTES, TagSet};
use crate::excerpt::word_excerpt;

/// The values of a tag.
#[derive(Debug, Clone, PartialEq)]
pub enum TagColumn {
    /// The same value for all rows.
    Constant(String),
    /// For each row the index of its value. An empty value means that the tag is missing.
    PerRow {
        values: Vec<String>,
        value_indexes: Vec<u32>,
    },
}

/// Reads the values of a tag.
///
/// # Errors
/// When the values are malformed, or their number differs from the number of rows.
pub fn read_tag(mut reader: MsgpackReader<'_>, rows: usize) -> Result<TagColumn> {
    let start = reader.clone();
    match reader.read_item()? {
        MsgpackItem::Text("") => Err(ColumnarError::new("tag value cannot be empty")),
        MsgpackItem::Text(value) => Ok(TagColumn::Constant(value.to_owned())),
        MsgpackItem::Array(length) => {
            check_row_count(rows, length)?;
            read_per_row_tag(reader, length)
        }
        MsgpackItem::Map(key_count) => read_dictionary_tag(reader, key_count, rows),
        _ => Err(start
            .clone()
            .read_item()?
            .unexpected("a string, an array or a map")),
    }
}

fn read_per_row_tag(mut reader: MsgpackReader<'_>, length: usize) -> Result<TagColumn> {
    let mut index_by_value: HashMap<&str, u32> = HashMap::new();
    let mut values = Vec::new();
    let mut value_indexes = Vec::with_capacity(length);
    for _ in 0..length {
        let value = reader.read_string()?;
        let index = *index_by_value.entry(value).or_insert_with(|| {
            values.push(value.to_owned());
            values.len() as u32 - 1
        });
        value_indexes.push(index);
    }
    Ok(TagColumn::PerRow {
        values,
        value_indexes,
    })
}

fn read_dictionary_tag(
    mut reader: MsgpackReader<'_>,
    key_count: usize,
    rows: usize,
) -> Result<TagColumn> {
    let mut values = None;
    let mut index = None;
    for _ in 0..key_count {
        match reader.read_string()? {
            "values" => {
                let mut values_reader = reader.skip()?;
                values = Some(map_array(&mut values_reader, |item| match item {
                    MsgpackItem::Text(value) => Ok(value.to_owned()),
                    other => Err(other.unexpected("a string")),
                })?);
            }
            "index" => index = Some(read_integers(reader.skip()?)?),
            other => {
                return Err(ColumnarError::new(format!(
                    "unknown key {:?}",
                    word_excerpt(other)
                )));
            }
        }
    }

    let (Some(values), Some(index)) = (values, index) else {
        return Err(ColumnarError::new("the keys values and index are required"));
    };
    check_row_count(rows, index.len())?;

    let check_index = |(row, value_index): (usize, i64)| {
        let valid_index = usize::try_from(value_index)
            .ok()
            .filter(|position| *position < values.len());
        valid_index.map(|position| position as u32).ok_or_else(|| {
            let message = format!(
                "row {row}: index {value_index} is out of range for {} values",
                values.len()
            );
            ColumnarError::new(message).with_context("index")
        })
    };

    let value_indexes: Result<Vec<u32>> = index.into_iter().enumerate().map(check_index).collect();
    Ok(TagColumn::PerRow {
        value_indexes: value_indexes?,
        values,
    })
}

/// The memory that the tag sets of one request may still take. The body has each value once, but every tag set gets
/// its own copy, so a small body could otherwise exhaust memory.
pub struct TagSetBudget(usize);

impl TagSetBudget {
    /// The additional bytes for each byte of the body.
    const BODY_FACTOR: usize = 16;

    /// `base_bytes` is what any request may use.
    pub fn for_body(body: &[u8], base_bytes: usize) -> Self {
        Self(base_bytes.saturating_add(body.len() * Self::BODY_FACTOR))
    }

    fn copy_tag(&mut self, key: &str, value: &str) -> Result<(String, String)> {
        let bytes = key.len() + value.len() + TAG_OVERHEAD_BYTES;
        self.0 = self.0.checked_sub(bytes).ok_or_else(|| {
            ColumnarError::new(
                "too many series with long tags for one request; send smaller batches",
            )
        })?;
        Ok((key.to_owned(), value.to_owned()))
    }
}

impl TagColumn {
    fn value(&self, row: usize) -> &str {
        match self {
            Self::Constant(value) => value,
            Self::PerRow {
                values,
                value_indexes,
            } => &values[value_indexes[row] as usize],
        }
    }
}

/// Returns the distinct tag sets of the rows, and for each row the index of its set. `tags` must be sorted by key.
///
/// # Errors
/// When the tag sets exceed the budget.
pub fn build_series(
    tags: &[(String, TagColumn)],
    rows: usize,
    budget: &mut TagSetBudget,
) -> Result<(Vec<TagSet>, Vec<u32>)> {
    let series_indexes = number_series(tags, rows);
    let mut sets = Vec::new();
    for (row, series_index) in series_indexes.iter().enumerate() {
        if *series_index as usize == sets.len() {
            let pairs = tags.iter().map(|(key, tag)| (key, tag.value(row)));
            let copies = pairs
                .filter(|(_, value)| !value.is_empty())
                .map(|(key, value)| budget.copy_tag(key, value));
            sets.push(TagSet(copies.collect::<Result<_>>()?));
        }
    }
    Ok((sets, series_indexes))
}

/// Numbers the distinct combinations of tag values in order of first appearance, and returns the number of each row.
fn number_series(tags: &[(String, TagColumn)], rows: usize) -> Vec<u32> {
    let mut series_indexes = vec![0_u32; rows];
    // The number of a row's combination so far and the value of the next tag determine its new number.
    for (_, tag) in tags {
        if let TagColumn::PerRow { value_indexes, .. } = tag {
            let mut numbers: HashMap<(u32, u32), u32> = HashMap::new();
            for (series_index, value_index) in series_indexes.iter_mut().zip(value_indexes) {
                let next = numbers.len() as u32;
                *series_index = *numbers.entry((*series_index, *value_index)).or_insert(next);
            }
        }
    }
    series_indexes
}
