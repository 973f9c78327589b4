//! Upper bounds for the number of series in a database, which avoid counting them.

use std::collections::HashMap;

use parking_lot::Mutex;

use crate::table::schema::Schema;

/// An upper bound on the series count of each database, so that series need not be counted for every write.
#[derive(Debug, Default)]
pub(crate) struct SeriesBounds(Mutex<HashMap<String, usize>>);

impl SeriesBounds {
    /// Forgets the bound for a database name. Call this when the name starts to refer to a different database.
    pub fn forget(&self, database: &str) {
        self.0.lock().remove(database);
    }

    /// Returns true if a database has capacity for `additional` series; counts the existing ones only near the limit.
    pub fn has_capacity(
        &self,
        schema: &Schema,
        database: &str,
        additional: usize,
        limit: usize,
    ) -> bool {
        let mut bounds = self.0.lock();
        // A database that was dropped and created again is counted again when necessary.
        let bound = bounds.entry(database.to_string()).or_insert(usize::MAX);
        *bound = bound.saturating_add(additional);
        if *bound > limit {
            *bound = schema.series_count(database).saturating_add(additional);
        }
        *bound <= limit
    }
}
