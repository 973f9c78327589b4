//! Merges the accumulators that several threads have filled for one aggregate.
//!
//! An accumulator only says how it merges with one of its own type. This module has the only downcast, so that none of
//! them can drop a partial result by mistake.

use std::any::{Any, type_name};

use crate::error::QueryError;

/// How an accumulator takes in the state of another one of its type.
pub trait Merge {
    /// Slot `i` of `other` becomes `slots[i]`.
    fn merge_same(&mut self, other: &Self, slots: &[usize]);
}

/// [`Merge`] for accumulators whose types are not known.
pub trait MergeAny: Any {
    /// # Errors
    /// When `other` has another type.
    fn merge(&mut self, other: &dyn MergeAny, slots: &[usize]) -> Result<(), QueryError>;
}

impl<T: Merge + Any> MergeAny for T {
    fn merge(&mut self, other: &dyn MergeAny, slots: &[usize]) -> Result<(), QueryError> {
        let other: &dyn Any = other;
        let other = other.downcast_ref().ok_or_else(|| {
            QueryError::Internal(format!(
                "cannot merge a partial result of another type into {}",
                type_name::<T>()
            ))
        })?;

        self.merge_same(other, slots);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use points::FieldType;

    use super::super::accumulate::from_counts;
    use super::super::sums::new_sum;
    use super::*;

    #[test]
    fn merge_of_an_accumulator_of_another_type_is_an_error() {
        let counts = from_counts(vec![3]);

        let outcome = new_sum(FieldType::Integer).merge(counts.as_ref(), &[0]);

        assert!(matches!(outcome, Err(QueryError::Internal(_))));
    }
}
