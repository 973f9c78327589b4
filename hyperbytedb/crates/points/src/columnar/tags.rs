//! Tags in columns, and the series that they form.

use foldhash::{HashMap, HashMapExt};

use super::column::integers;
use super::reader::{Item, Reader};
use super::table::{each, same_length};
use super::{ColumnarError, Result};
use crate::batch::TagSet;

/// The values of a tag.
#[derive(Debug, Clone, PartialEq)]
pub enum Tag {
    /// The same value for all rows.
    One(String),
    /// For each row the index of its value. An empty value means that the tag is missing.
    Each {
        values: Vec<String>,
        of_row: Vec<u32>,
    },
}

/// Reads the values of a tag.
///
/// # Errors
/// When the values are malformed, or their number differs from the number of rows.
pub fn read_tag(mut reader: Reader<'_>, rows: usize) -> Result<Tag> {
    let begin = reader.clone();
    match reader.item()? {
        Item::Text("") => Err(ColumnarError::new("tag value cannot be empty")),
        Item::Text(value) => Ok(Tag::One(value.to_owned())),
        Item::Array(length) => {
            same_length(rows, length)?;
            read_each(reader, length)
        }
        Item::Map(keys) => read_places(reader, keys, rows),
        _ => Err(begin
            .clone()
            .item()?
            .unexpected("a string, an array or a map")),
    }
}

fn read_each(mut reader: Reader<'_>, length: usize) -> Result<Tag> {
    let mut places: HashMap<&str, u32> = HashMap::new();
    let (mut values, mut of_row) = (Vec::new(), Vec::with_capacity(length));
    for _ in 0..length {
        let value = reader.text_item()?;
        let place = *places.entry(value).or_insert_with(|| {
            values.push(value.to_owned());
            values.len() as u32 - 1
        });
        of_row.push(place);
    }
    Ok(Tag::Each { values, of_row })
}

fn read_places(mut reader: Reader<'_>, keys: usize, rows: usize) -> Result<Tag> {
    let (mut values, mut index) = (None, None);
    for _ in 0..keys {
        match reader.text_item()? {
            "values" => {
                let mut own = reader.skip()?;
                values = Some(each(&mut own, |item| match item {
                    Item::Text(value) => Ok(value.to_owned()),
                    other => Err(other.unexpected("a string")),
                })?);
            }
            "index" => index = Some(integers(reader.skip()?)?),
            other => return Err(ColumnarError::new(format!("unknown key {other:?}"))),
        }
    }
    let (Some(values), Some(index)) = (values, index) else {
        return Err(ColumnarError::new("the keys values and index are required"));
    };
    same_length(rows, index.len())?;
    let place = |(row, place): (usize, i64)| {
        let found = usize::try_from(place).ok().filter(|at| *at < values.len());
        found.map(|at| at as u32).ok_or_else(|| {
            let message = format!(
                "row {row}: index {place} is out of range for {} values",
                values.len()
            );
            ColumnarError::new(message).within("index")
        })
    };
    let of_row: Result<Vec<u32>> = index.into_iter().enumerate().map(place).collect();
    Ok(Tag::Each {
        of_row: of_row?,
        values,
    })
}

/// The maximum size of a table's tag sets in bytes: a long value that all rows share is repeated in each set.
const SERIES_BYTES_MAX: usize = 256 << 20;
/// The approximate size of a tag in addition to its text.
const TAG_BYTES: usize = 64;

/// The different tag sets of the rows, and for each row the index of its set. Tags are sorted by key.
///
/// # Errors
/// When the tag sets would take too much memory.
pub fn series(tags: &[(String, Tag)], rows: usize) -> Result<(Vec<TagSet>, Vec<u32>)> {
    // The number of sets after adding a tag is not known in advance, but each set has at most all tags.
    let of_all: usize = tags
        .iter()
        .filter_map(|(key, tag)| match tag {
            Tag::One(value) => Some(key.len() + value.len() + TAG_BYTES),
            Tag::Each { .. } => None,
        })
        .sum();
    let mut left = SERIES_BYTES_MAX;
    // Tags that differ between rows are added one by one. Each combination of the tags so far has a number; together
    // with the value of the next tag it determines the new number.
    let mut of_row = vec![0_u32; rows];
    let mut sets: Vec<TagSet> = vec![TagSet::default(); usize::from(rows > 0)];
    for (key, tag) in tags {
        match tag {
            Tag::One(value) => {
                for set in &mut sets {
                    set.0.push((key.clone(), value.clone()));
                }
            }
            Tag::Each {
                values,
                of_row: places,
            } => {
                let mut numbers: HashMap<(u32, u32), u32> = HashMap::new();
                let mut next: Vec<TagSet> = Vec::new();
                for (own, place) in of_row.iter_mut().zip(places) {
                    if !numbers.contains_key(&(*own, *place)) {
                        let value = values[*place as usize].len();
                        let taken = of_all + key.len() + value + TAG_BYTES;
                        left = left.checked_sub(taken).ok_or_else(|| {
                            ColumnarError::new("too many series with long tags for one request")
                        })?;
                    }
                    let number = *numbers.entry((*own, *place)).or_insert_with(|| {
                        let mut set = sets[*own as usize].clone();
                        let value = &values[*place as usize];
                        if !value.is_empty() {
                            set.0.push((key.clone(), value.clone()));
                        }
                        next.push(set);
                        next.len() as u32 - 1
                    });
                    *own = number;
                }
                sets = next;
            }
        }
    }
    Ok((sets, of_row))
}
