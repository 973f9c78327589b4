//! The advice for a continuous query whose results do not fit the type that its target has in their shard group.

use influxql::quote_ident;
use points::FieldType;

use crate::write::WriteError;

/// Returns the advice if the write has rejected a result because of its type.
pub fn advice_on_types(rejection: &WriteError, database: &str) -> Option<String> {
    let WriteError::Partial { causes, .. } = rejection else {
        return None;
    };
    let conflict = causes.iter().find_map(|cause| cause.conflict.as_ref())?;

    let alter_field = format!(
        "ALTER MEASUREMENT {} ON {} ALTER FIELD {}",
        quote_ident(&conflict.measurement),
        quote_ident(database),
        quote_ident(&conflict.field)
    );

    Some(match (conflict.incoming, conflict.existing) {
        (FieldType::Float, FieldType::Integer | FieldType::Unsigned) => format!(
            "to store the results that have a fraction, run `{alter_field} TYPE float`, and then \
             backfill the query. That field then refuses integers in all retention policies, so first set write.widen_integers = true \
             if anything else writes integers to it"
        ),
        (FieldType::Integer, FieldType::Unsigned) => format!(
            "to store the negative results, run `{alter_field} TYPE integer`, and then backfill the query. That field then \
             refuses unsigned integers from clients in all retention policies"
        ),
        _ => "that type cannot represent the result exactly, so create the query again with another field after AS, and \
              backfill it"
            .to_string(),
    })
}
