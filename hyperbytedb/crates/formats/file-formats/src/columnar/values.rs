//! Converts Arrow's columns to fields, and refuses the values that a field would change.

use std::collections::HashMap;

use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type, UInt64Type};
use arrow_array::{Array, ArrayRef, RecordBatch};
use arrow_cast::{CastOptions, cast_with_options};
use arrow_schema::DataType;
use points::{FieldColumn, FieldType, Strings, Values};

use super::ColumnarError;
use super::roles::FieldRole;
use crate::csv::excerpt;

/// A float keeps any decimal number of so many digits.
const FLOAT_DIGITS: u8 = 15;

/// Converts a column, and fails for a value that does not fit.
pub(super) fn cast(
    array: &ArrayRef,
    to: &DataType,
    column: &str,
) -> Result<ArrayRef, ColumnarError> {
    let options = CastOptions {
        safe: false,
        ..CastOptions::default()
    };
    cast_with_options(array, to, &options).map_err(|error| ColumnarError::Conversion {
        column: column.to_string(),
        reason: excerpt(&error.to_string()),
    })
}

/// The texts of a column; `None` if it has another type.
fn borrow_texts(array: &dyn Array) -> Option<Vec<Option<&str>>> {
    Some(match array.data_type() {
        DataType::Utf8 => array.as_string::<i32>().iter().collect(),
        DataType::LargeUtf8 => array.as_string::<i64>().iter().collect(),
        DataType::Utf8View => array.as_string_view().iter().collect(),
        DataType::Dictionary(..) => {
            let dictionary = array.as_any_dictionary();
            let values = borrow_texts(dictionary.values())?;
            if values.is_empty() {
                return Some(vec![None; array.len()]);
            }
            let keys = dictionary.normalized_keys().into_iter().enumerate();
            keys.map(|(row, key)| values[key].filter(|_| array.is_valid(row)))
                .collect()
        }
        _ => return None,
    })
}

/// Passes the values of a column to `consume` as texts.
pub(super) fn with_texts<T>(
    array: &ArrayRef,
    column: &str,
    consume: impl FnOnce(&[Option<&str>]) -> T,
) -> Result<T, ColumnarError> {
    if let Some(texts) = borrow_texts(array) {
        return Ok(consume(&texts));
    }
    let converted = cast(array, &DataType::Utf8View, column)?;
    Ok(consume(
        &converted.as_string_view().iter().collect::<Vec<_>>(),
    ))
}

/// The memory that a batch's texts take once they are copied.
pub(super) fn text_bytes(batch: &RecordBatch) -> usize {
    let column_bytes = |array: &ArrayRef| match array.data_type() {
        DataType::BinaryView => array
            .as_binary_view()
            .lengths()
            .map(|length| length as usize)
            .sum(),
        DataType::Utf8View => array
            .as_string_view()
            .lengths()
            .map(|length| length as usize)
            .sum(),
        _ => borrow_texts(array)
            .into_iter()
            .flatten()
            .flatten()
            .map(str::len)
            .sum::<usize>(),
    };
    batch.columns().iter().map(column_bytes).sum()
}

pub(super) fn convert(
    array: &ArrayRef,
    role: &FieldRole,
    first_row: u64,
) -> Result<FieldColumn, ColumnarError> {
    let name = role.key.as_str();
    let nulls = array.logical_nulls().filter(|nulls| nulls.null_count() > 0);
    let mut present: Option<Vec<bool>> = nulls.map(|nulls| nulls.iter().collect());
    let data_type = array.data_type();
    let has_fractions = data_type.is_numeric() && !data_type.is_integer();

    let values = match role.field_type {
        FieldType::String => Values::String(with_texts(array, name, |texts| {
            let mut strings = Strings::default();
            for text in texts {
                strings.push(text.unwrap_or_default().as_bytes());
            }
            strings
        })?),
        FieldType::Boolean => Values::Boolean(
            cast(array, &DataType::Boolean, name)?
                .as_boolean()
                .values()
                .iter()
                .collect(),
        ),
        FieldType::Float => Values::Float(read_floats(array, role, first_row, &mut present)?),
        whole_type => {
            let whole = if has_fractions {
                without_fractions(array, role, first_row, &mut present)?
            } else {
                array.clone()
            };
            if whole_type == FieldType::Unsigned {
                Values::Unsigned(
                    cast(&whole, &DataType::UInt64, name)?
                        .as_primitive::<UInt64Type>()
                        .values()
                        .to_vec(),
                )
            } else {
                Values::Integer(
                    cast(&whole, &DataType::Int64, name)?
                        .as_primitive::<Int64Type>()
                        .values()
                        .to_vec(),
                )
            }
        }
    };
    Ok(FieldColumn {
        name: name.to_string(),
        values,
        present,
    })
}

fn invalid_value(role: &FieldRole, row: u64, value: f64, reason: &'static str) -> ColumnarError {
    ColumnarError::InvalidValue {
        column: role.key.clone(),
        row,
        value,
        reason,
    }
}

/// Marks NaN as missing. Missing values become 0, since a node takes only finite numbers even there.
fn read_floats(
    array: &ArrayRef,
    role: &FieldRole,
    first_row: u64,
    present: &mut Option<Vec<bool>>,
) -> Result<Vec<f64>, ColumnarError> {
    let mut floats = match array.data_type() {
        DataType::Decimal64(digits, _)
        | DataType::Decimal128(digits, _)
        | DataType::Decimal256(digits, _)
            if *digits > FLOAT_DIGITS =>
        {
            with_texts(array, &role.key, |texts| {
                read_long_decimals(texts, role, first_row)
            })??
        }
        _ => cast(array, &DataType::Float64, &role.key)?
            .as_primitive::<Float64Type>()
            .values()
            .to_vec(),
    };

    for (row, value) in floats
        .iter_mut()
        .enumerate()
        .filter(|(_, value)| !value.is_finite())
    {
        let present = present.get_or_insert_with(|| vec![true; array.len()]);
        if present[row] && value.is_infinite() {
            return Err(invalid_value(
                role,
                first_row + row as u64,
                *value,
                "no field can hold",
            ));
        }
        present[row] = false;
        *value = 0.0;
    }
    Ok(floats)
}

/// Such a type is the result of any sum, and the default of Spark, so only its values show whether digits would be lost.
fn read_long_decimals(
    texts: &[Option<&str>],
    role: &FieldRole,
    first_row: u64,
) -> Result<Vec<f64>, ColumnarError> {
    let read = |(text, row): (&Option<&str>, u64)| {
        let text = text.unwrap_or("0");
        let digits = text
            .trim_matches(['-', '0', '.'])
            .bytes()
            .filter(u8::is_ascii_digit)
            .count();
        let value = text
            .parse()
            .ok()
            .filter(|_| digits <= FLOAT_DIGITS.into() || role.has_explicit_type);
        value.ok_or_else(|| ColumnarError::LongDecimal {
            column: role.key.clone(),
            row,
            value: text.to_string(),
        })
    };
    texts.iter().zip(first_row..).map(read).collect()
}

/// Returns a column that a cast makes whole without cutting anything off.
fn without_fractions(
    array: &ArrayRef,
    role: &FieldRole,
    first_row: u64,
    present: &mut Option<Vec<bool>>,
) -> Result<ArrayRef, ColumnarError> {
    let mut floats = read_floats(array, role, first_row, present)?;
    for (row, value) in floats.iter_mut().enumerate() {
        if present.as_ref().is_some_and(|present| !present[row]) {
            *value = 0.0;
        } else if value.fract() != 0.0 {
            return Err(invalid_value(
                role,
                first_row + row as u64,
                *value,
                "is no whole number",
            ));
        }
    }

    // A decimal may have more digits than its float.
    if array.data_type().is_floating() {
        return Ok(std::sync::Arc::new(arrow_array::Float64Array::from(floats)));
    }
    Ok(array.clone())
}

/// An export has several columns for a field with several types. Where two of them have a value, the later one is exact.
pub(super) fn keep_last_of_each_name(fields: &mut [FieldColumn]) {
    let mut taken: HashMap<String, usize> = HashMap::new();
    for index in (0..fields.len()).rev() {
        let Some(later) = taken.insert(fields[index].name.clone(), index) else {
            continue;
        };
        let has_later_value = |row: usize| {
            let namesakes = fields[later..]
                .iter()
                .filter(|field| field.name == fields[index].name);
            namesakes.into_iter().any(|field| field.is_present(row))
        };
        let rows = 0..fields[index].values.len();
        let present = rows
            .map(|row| fields[index].is_present(row) && !has_later_value(row))
            .collect();
        fields[index].present = Some(present);
    }
}
