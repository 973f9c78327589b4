//! The integers of a field that has also had floats.
//!
//! They are converted into the field's column of floats, where readers look for them. A float has only 53 bits, so an export
//! puts the integers that this would change into a column of their own too.

use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::{Int64Type, UInt64Type};
use arrow_array::{ArrayRef, ArrowPrimitiveType, PrimitiveArray};
use points::FieldType;

/// Returns true if the values of `field` that have its type are also in the column of its main type. `fields` have the
/// main types.
#[must_use]
pub fn is_read_as_float(field: &(String, FieldType), fields: &[(String, FieldType)]) -> bool {
    let (name, field_type) = field;
    matches!(field_type, FieldType::Integer | FieldType::Unsigned)
        && fields
            .iter()
            .any(|(other, main_type)| other == name && *main_type == FieldType::Float)
}

/// Replaces the integers that a float keeps by nulls.
#[must_use]
pub fn keep_large_integers(values: &ArrayRef) -> ArrayRef {
    match (values.as_primitive_opt(), values.as_primitive_opt()) {
        (Some(signed), _) => keep_large::<Int64Type>(signed),
        (_, Some(unsigned)) => keep_large::<UInt64Type>(unsigned),
        _ => values.clone(),
    }
}

fn keep_large<T: ArrowPrimitiveType<Native: Into<i128>>>(values: &PrimitiveArray<T>) -> ArrayRef {
    Arc::new(values.unary_opt::<_, T>(|value| {
        let exact: i128 = value.into();
        (exact as f64 as i128 != exact).then_some(value)
    }))
}
