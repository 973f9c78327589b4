//! Combines the values of a field that was written in different types into one column.

use std::sync::Arc;

use arrow_array::builder::StringBuilder;
use arrow_array::cast::AsArray;
use arrow_array::types::{ArrowPrimitiveType, Float64Type, Int32Type, Int64Type, UInt64Type};
use arrow_array::{Array, ArrayRef, BooleanArray};
use arrow_schema::{ArrowError, DataType};
use num_traits::NumCast;

/// Converts numbers to another type, and a dictionary to its texts. Numbers that the type cannot represent become null.
///
/// # Errors
/// When the values cannot have that type.
pub fn convert(values: &ArrayRef, to: &DataType) -> Result<ArrayRef, ArrowError> {
    if values.data_type() == to {
        return Ok(values.clone());
    }
    match values.data_type() {
        DataType::Float64 => convert_numbers::<Float64Type>(values, to),
        DataType::Int64 => convert_numbers::<Int64Type>(values, to),
        DataType::UInt64 => convert_numbers::<UInt64Type>(values, to),
        DataType::Dictionary(..) if *to == DataType::Utf8 => expand_texts(values),
        from => Err(unsupported_cast(from, to)),
    }
}

/// Replaces the keys of a dictionary array with its texts. Other arrays stay as they are.
///
/// # Errors
/// When the texts are too long for one array.
pub fn expand_texts(values: &ArrayRef) -> Result<ArrayRef, ArrowError> {
    let Some(dictionary) = values.as_dictionary_opt::<Int32Type>() else {
        return Ok(values.clone());
    };
    let texts = dictionary.values().as_string_opt::<i32>();
    let texts = texts.ok_or_else(|| unsupported_cast(values.data_type(), &DataType::Utf8))?;
    let keys = dictionary.keys();
    let text = |key: i32| texts.value(key as usize);

    let bytes: usize = keys.iter().flatten().map(|key| text(key).len()).sum();
    if i32::try_from(bytes).is_err() {
        return Err(ArrowError::OffsetOverflowError(bytes));
    }

    let mut expanded = StringBuilder::with_capacity(keys.len(), bytes);
    for key in keys {
        expanded.append_option(key.map(text));
    }
    Ok(Arc::new(expanded.finish()))
}

fn convert_numbers<Source>(values: &ArrayRef, to: &DataType) -> Result<ArrayRef, ArrowError>
where
    Source: ArrowPrimitiveType<Native: NumCast>,
{
    let values = values.as_primitive::<Source>();
    Ok(match to {
        DataType::Float64 => Arc::new(values.unary_opt::<_, Float64Type>(num_traits::cast)),
        DataType::Int64 => Arc::new(values.unary_opt::<_, Int64Type>(num_traits::cast)),
        DataType::UInt64 => Arc::new(values.unary_opt::<_, UInt64Type>(num_traits::cast)),
        to => return Err(unsupported_cast(values.data_type(), to)),
    })
}

fn unsupported_cast(from: &DataType, to: &DataType) -> ArrowError {
    ArrowError::CastError(format!("cannot cast {from} to {to}"))
}

/// The values of `first`, or those of `second` where `first` has none.
///
/// # Errors
/// When their types or lengths differ.
pub fn coalesce(first: &ArrayRef, second: &ArrayRef) -> Result<ArrayRef, ArrowError> {
    let Some(present) = first.logical_nulls() else {
        return Ok(first.clone());
    };
    let present = BooleanArray::new(present.into_inner(), None);
    arrow_select::zip::zip(&present, first, second)
}

#[cfg(test)]
mod tests {
    use super::*;
    use arrow_array::{Float64Array, Int64Array, StringArray, UInt64Array};

    #[test]
    fn convert_turns_unrepresentable_numbers_into_null() {
        let floats: ArrayRef = Arc::new(Float64Array::from(vec![Some(2.9), None, Some(-1e300)]));
        let integers = convert(&floats, &DataType::Int64).unwrap();
        assert_eq!(
            integers.as_primitive(),
            &Int64Array::from(vec![Some(2), None, None])
        );
        let negative: ArrayRef = Arc::new(Int64Array::from(vec![-1, 7]));
        let unsigned = convert(&negative, &DataType::UInt64).unwrap();
        assert_eq!(
            unsigned.as_primitive(),
            &UInt64Array::from(vec![None, Some(7)])
        );
        let text: ArrayRef = Arc::new(StringArray::from(vec!["7"]));
        assert!(convert(&text, &DataType::Int64).is_err());
        assert!(convert(&negative, &DataType::Utf8).is_err());
    }

    #[test]
    fn coalesce_fills_nulls_from_second_array() {
        let first: ArrayRef = Arc::new(Int64Array::from(vec![Some(1), None, None]));
        let second: ArrayRef = Arc::new(Int64Array::from(vec![Some(4), Some(5), None]));
        let combined = coalesce(&first, &second).unwrap();
        assert_eq!(
            combined.as_primitive(),
            &Int64Array::from(vec![Some(1), Some(5), None])
        );
    }
}
