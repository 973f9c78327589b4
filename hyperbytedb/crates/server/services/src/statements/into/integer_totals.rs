//! The advice for a continuous query whose totals do not fit the integers that its target has in their shard group.
//!
//! Floats beside those integers would read correctly, but an import, a roll-up and a subscriber would each reject one of
//! the two types. So a total with a fraction is rejected there, until the owner declares the field a float.

use influxql::quote_ident;
use points::FieldType;

use crate::write::WriteError;

/// Returns the advice if the write has rejected a float because its field has integers.
pub fn advice_on_fractions(rejection: &WriteError, database: &str) -> Option<String> {
    let WriteError::Partial { causes, .. } = rejection else {
        return None;
    };
    let conflict = causes.iter().find_map(|cause| cause.conflict.as_ref())?;
    let is_fraction = conflict.incoming == FieldType::Float
        && matches!(conflict.existing, FieldType::Integer | FieldType::Unsigned);

    is_fraction.then(|| {
        format!(
            "to store the totals that have a fraction, run `ALTER MEASUREMENT {} ON {} ALTER FIELD {} TYPE float`, and then \
             backfill the query. That field then refuses integers in all retention policies, so first set write.widen_integers = true \
             if anything else writes integers to it",
            quote_ident(&conflict.measurement),
            quote_ident(database),
            quote_ident(&conflict.field)
        )
    })
}
