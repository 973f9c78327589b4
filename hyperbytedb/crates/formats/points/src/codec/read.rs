//! Reads tables.

use super::byte_reader::ByteReader;
use super::{CodecError, REPEAT_LIMIT, TIME_UNITS};
use crate::batch::{FieldColumn, FieldType, Strings, Table, TagSet, Values};

pub(super) fn read_table(reader: &mut ByteReader<'_>) -> Result<Table, CodecError> {
    let measurement = reader.text()?.to_owned();
    let rows = reader.length()?;
    let times = read_times(reader, rows)?;
    let series = read_series(reader)?;
    let series_indexes = read_series_indexes(reader, rows, series.len())?;
    let mut fields = Vec::new();
    for _ in 0..reader.varint()? {
        fields.push(read_column(reader, rows)?);
    }
    Ok(Table {
        measurement,
        series,
        series_indexes,
        times,
        fields,
    })
}

fn read_times(reader: &mut ByteReader<'_>, rows: usize) -> Result<Vec<i64>, CodecError> {
    let code = reader.byte()?;
    let unit = *TIME_UNITS
        .get(usize::from(code))
        .ok_or(CodecError::UnknownCode {
            kind: "time unit",
            code,
        })?;
    let mut times = reader.integers(rows)?;
    if unit != 1 {
        for time in &mut times {
            *time = time.checked_mul(unit).ok_or(CodecError::NumberOutOfRange)?;
        }
    }
    Ok(times)
}

fn read_series(reader: &mut ByteReader<'_>) -> Result<Vec<TagSet>, CodecError> {
    let mut series: Vec<TagSet> = Vec::new();
    let mut repeated_bytes = 0usize;
    for _ in 0..reader.varint()? {
        let mut tags: Vec<(String, String)> = Vec::new();
        let count = reader.length()?;
        for index in 0..count {
            let repeat_budget = reader.position().saturating_mul(REPEAT_LIMIT);
            let marker = reader.byte()?;
            if marker > 2 {
                return Err(CodecError::UnknownCode {
                    kind: "tag marker",
                    code: marker,
                });
            }
            if marker == 2 {
                tags.push((reader.text()?.to_owned(), reader.text()?.to_owned()));
                continue;
            }
            let previous_tag = series
                .last()
                .and_then(|previous_set| previous_set.0.get(index));
            let (key, value) = previous_tag.ok_or(CodecError::NumberOutOfRange)?;
            repeated_bytes += key.len() + if marker == 0 { value.len() } else { 0 };
            if repeated_bytes > repeat_budget {
                return Err(CodecError::TooManyRepeatedTags);
            }
            let value = if marker == 0 { value } else { reader.text()? };
            tags.push((key.clone(), value.to_owned()));
        }
        series.push(TagSet(tags));
    }
    Ok(series)
}

fn read_series_indexes(
    reader: &mut ByteReader<'_>,
    rows: usize,
    series_count: usize,
) -> Result<Vec<u32>, CodecError> {
    if series_count == 0 && rows > 0 {
        return Err(CodecError::InvalidSeriesIndex);
    }
    let indexes: Vec<u32> = match reader.byte()? {
        0 => (0..rows).map(|row| (row % series_count) as u32).collect(),
        1 => reader
            .take(rows)?
            .iter()
            .map(|&index| u32::from(index))
            .collect(),
        2 => reader
            .array::<2>(rows)?
            .map(|index| u32::from(u16::from_le_bytes(index)))
            .collect(),
        4 => reader.array::<4>(rows)?.map(u32::from_le_bytes).collect(),
        code => {
            return Err(CodecError::UnknownCode {
                kind: "series index encoding",
                code,
            });
        }
    };
    if indexes.iter().any(|&index| index as usize >= series_count) {
        return Err(CodecError::InvalidSeriesIndex);
    }
    Ok(indexes)
}

fn read_column(reader: &mut ByteReader<'_>, rows: usize) -> Result<FieldColumn, CodecError> {
    let name = reader.text()?.to_owned();
    let field_type = match reader.byte()? {
        0 => FieldType::Float,
        1 => FieldType::Integer,
        2 => FieldType::Unsigned,
        3 => FieldType::String,
        4 => FieldType::Boolean,
        code => {
            return Err(CodecError::UnknownCode {
                kind: "field type",
                code,
            });
        }
    };
    let present = match reader.byte()? {
        0 => None,
        1 => Some(reader.bits(rows)?),
        code => {
            return Err(CodecError::UnknownCode {
                kind: "presence marker",
                code,
            });
        }
    };
    let count = present.as_ref().map_or(rows, |present| {
        present.iter().filter(|present| **present).count()
    });
    let mut values = read_values(reader, field_type, count)?;
    if let Some(present) = &present {
        values = scatter_present_values(&values, present);
    }
    Ok(FieldColumn {
        name,
        values,
        present,
    })
}

fn read_values(
    reader: &mut ByteReader<'_>,
    field_type: FieldType,
    rows: usize,
) -> Result<Values, CodecError> {
    Ok(match field_type {
        FieldType::Float => Values::Float(read_floats(reader, rows)?),
        FieldType::Integer => Values::Integer(reader.integers(rows)?),
        FieldType::Unsigned => {
            let values = reader.integers(rows)?;
            Values::Unsigned(values.into_iter().map(i64::cast_unsigned).collect())
        }
        FieldType::String => Values::String(read_strings(reader, rows)?),
        FieldType::Boolean => Values::Boolean(reader.bits(rows)?),
    })
}

fn read_floats(reader: &mut ByteReader<'_>, rows: usize) -> Result<Vec<f64>, CodecError> {
    match reader.byte()? {
        0 => Ok(reader.array::<8>(rows)?.map(f64::from_le_bytes).collect()),
        1 => Ok(reader
            .integers(rows)?
            .iter()
            .map(|&value| value as f64)
            .collect()),
        code => Err(CodecError::UnknownCode {
            kind: "float encoding",
            code,
        }),
    }
}

fn read_strings(reader: &mut ByteReader<'_>, rows: usize) -> Result<Strings, CodecError> {
    let lengths = reader.integers(rows)?;
    let mut offsets = Vec::with_capacity(rows + 1);
    let mut end = 0i32;
    offsets.push(end);
    for length in lengths {
        let length = i32::try_from(length).map_err(|_| CodecError::NumberOutOfRange)?;
        if length < 0 {
            return Err(CodecError::NumberOutOfRange);
        }
        end = end
            .checked_add(length)
            .ok_or(CodecError::NumberOutOfRange)?;
        offsets.push(end);
    }
    let data = reader.take(end as usize)?;
    let text = str::from_utf8(data).map_err(|_| CodecError::InvalidUtf8)?;
    if !offsets
        .iter()
        .all(|&offset| text.is_char_boundary(offset as usize))
    {
        return Err(CodecError::InvalidUtf8);
    }
    Ok(Strings {
        offsets,
        data: data.to_vec(),
    })
}

/// Expands `values`, which holds only the present rows, to a full column with default values in the absent rows.
pub(super) fn scatter_present_values(values: &Values, present: &[bool]) -> Values {
    fn scatter<T: Copy + Default>(values: &[T], present: &[bool]) -> Vec<T> {
        let mut values = values.iter();
        let mut next = |present: &bool| present.then(|| values.next().copied());
        let value_or_default = |present| next(present).flatten().unwrap_or_default();
        present.iter().map(value_or_default).collect()
    }
    match values {
        Values::Float(values) => Values::Float(scatter(values, present)),
        Values::Integer(values) => Values::Integer(scatter(values, present)),
        Values::Unsigned(values) => Values::Unsigned(scatter(values, present)),
        Values::Boolean(values) => Values::Boolean(scatter(values, present)),
        Values::String(values) => {
            let mut ends = values.offsets.iter().skip(1).copied();
            let mut offsets = Vec::with_capacity(present.len() + 1);
            let mut end = 0;
            offsets.push(end);
            for &present in present {
                if present {
                    end = ends.next().unwrap_or(end);
                }
                offsets.push(end);
            }
            Values::String(Strings {
                offsets,
                data: values.data.clone(),
            })
        }
    }
}
