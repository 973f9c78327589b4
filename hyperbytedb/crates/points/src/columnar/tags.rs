//! Tags in columns, and the series that they form.

use foldhash::{HashMap, HashMapExt};

use super::column::read_integers;
use super::reader::{MsgpackItem, MsgpackReader};
use super::table::{check_row_count, map_array};
use super::{ColumnarError, Result};
use crate::batch::TagSet;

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
    let (mut values, mut value_indexes) = (Vec::new(), Vec::with_capacity(length));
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
    let (mut values, mut index) = (None, None);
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
            other => return Err(ColumnarError::new(format!("unknown key {other:?}"))),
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

/// The maximum total size of a table's tag sets, in bytes. The sets can be far larger than the request, because a value
/// shared by all rows is copied into each of them.
const MAX_SERIES_BYTES: usize = 256 << 20;
/// The approximate size of a tag in addition to its text.
const TAG_BYTES: usize = 64;

/// Returns the distinct tag sets of the rows, and for each row the index of its set. `tags` must be sorted by key.
///
/// # Errors
/// When the tag sets would take too much memory.
pub fn build_series(tags: &[(String, TagColumn)], rows: usize) -> Result<(Vec<TagSet>, Vec<u32>)> {
    // Every tag set contains all constant tags, so their size counts against the limit once per set.
    let constant_tag_bytes: usize = tags
        .iter()
        .filter_map(|(key, tag)| match tag {
            TagColumn::Constant(value) => Some(key.len() + value.len() + TAG_BYTES),
            TagColumn::PerRow { .. } => None,
        })
        .sum();
    let mut remaining_bytes = MAX_SERIES_BYTES;
    // Build the sets one tag at a time. Each row holds the index of its set for the tags processed so far. Each
    // distinct pair of that index and the next tag's value becomes a new set.
    let mut series_indexes = vec![0_u32; rows];
    let mut sets: Vec<TagSet> = vec![TagSet::default(); usize::from(rows > 0)];
    for (key, tag) in tags {
        match tag {
            TagColumn::Constant(value) => {
                for set in &mut sets {
                    set.0.push((key.clone(), value.clone()));
                }
            }
            TagColumn::PerRow {
                values,
                value_indexes,
            } => {
                let mut next_indexes: HashMap<(u32, u32), u32> = HashMap::new();
                let mut next_sets: Vec<TagSet> = Vec::new();
                for (series_index, value_index) in series_indexes.iter_mut().zip(value_indexes) {
                    if !next_indexes.contains_key(&(*series_index, *value_index)) {
                        let value_length = values[*value_index as usize].len();
                        let set_bytes = constant_tag_bytes + key.len() + value_length + TAG_BYTES;
                        remaining_bytes =
                            remaining_bytes.checked_sub(set_bytes).ok_or_else(|| {
                                ColumnarError::new("too many series with long tags for one request")
                            })?;
                    }
                    let next_index = *next_indexes
                        .entry((*series_index, *value_index))
                        .or_insert_with(|| {
                            let mut set = sets[*series_index as usize].clone();
                            let value = &values[*value_index as usize];
                            if !value.is_empty() {
                                set.0.push((key.clone(), value.clone()));
                            }
                            next_sets.push(set);
                            next_sets.len() as u32 - 1
                        });
                    *series_index = next_index;
                }
                sets = next_sets;
            }
        }
    }
    Ok((sets, series_indexes))
}
