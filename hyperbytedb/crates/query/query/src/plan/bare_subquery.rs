//! Replaces the bare subquery of a following statement by its tables, which keep only what the subquery names.
//!
//! Running the subquery would hide the points before the range. The reader merges the series that differ only in the
//! dropped tags, because no scan is grouped by those.

use std::collections::BTreeSet;

use influxql::ast::DataType;

use super::{PlanSource, Planner, SelectPlan};
use crate::error::QueryError;

/// The names that a bare subquery passes on.
pub(super) struct KeptNames {
    fields: BTreeSet<String>,
    /// Sorted.
    pub tags: Vec<String>,
}

impl Planner<'_> {
    /// Puts the tables of a subquery in its place. Validation has ensured that it is bare and the only source.
    pub(super) fn unwrap_bare_subquery(
        &self,
        feature: &str,
        sources: &mut Vec<PlanSource>,
    ) -> Result<Option<KeptNames>, QueryError> {
        let [PlanSource::Subquery(inner)] = sources.as_mut_slice() else {
            return Ok(None);
        };

        let selected_tag = inner.fields.iter().find(|item| {
            item.data_type == Some(DataType::Tag) && !self.is_field(inner, &item.name, None)
        });
        if let Some(item) = selected_tag {
            return Err(QueryError::Invalid(format!(
                "{feature} cannot read a subquery that selects the tag {:?}; move the tag to its GROUP BY",
                item.name
            )));
        }

        let kept = KeptNames {
            fields: inner.fields.iter().map(|item| item.name.clone()).collect(),
            tags: std::mem::take(&mut inner.dimensions),
        };
        *sources = std::mem::take(&mut inner.sources);
        Ok(Some(kept))
    }
}

impl KeptNames {
    /// Removes all other fields and tags from the tables, so that wildcards do not find them.
    pub fn restrict(&self, sources: &mut [PlanSource]) {
        for source in sources {
            if let PlanSource::Table(table) = source {
                let info = &mut table.info;
                info.fields.retain(|(name, _)| self.fields.contains(name));
                info.other_types
                    .retain(|(name, _)| self.fields.contains(name));
                info.tag_keys
                    .retain(|key| self.tags.binary_search(key).is_ok());
            }
        }
    }
}

impl SelectPlan {
    /// Checks the keys by which a statement runs, which include those of the statements around it.
    ///
    /// # Errors
    /// [`QueryError::Invalid`] if its bare subquery drops one. Grouping by it would split the series again.
    pub(crate) fn check_inherited_keys(&self, keys: &[String]) -> Result<(), QueryError> {
        let Some(tags) = &self.series_tags else {
            return Ok(());
        };

        match keys.iter().find(|key| tags.binary_search(key).is_err()) {
            Some(key) => Err(QueryError::Invalid(format!(
                "an outer query cannot group by the tag {key:?}, because the subquery of increase() or fill(hold) drops \
                 it; add the tag to the GROUP BY of that subquery"
            ))),
            None => Ok(()),
        }
    }
}
