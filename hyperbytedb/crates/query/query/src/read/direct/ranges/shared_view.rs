//! The view that the ranges of an aggregate share, so that they give the results that it would give if it were not split.
//!
//! A view does not keep the series that leave the table's index. After a delete has emptied some, the view would lack those,
//! but still have the deleted points of the others. A group's results would then belong to no state of the table. So the
//! aggregate takes a new view for its remaining groups.

use std::sync::Arc;

use storage::{ReadView, SeriesId};

pub struct SharedView {
    pub view: Arc<ReadView>,
    pub fully_filtered: bool,
}

impl SharedView {
    /// The tag values of the last group of a range, or `None` if the view has lost one of the range's series.
    pub fn last_group(&self, members: &[SeriesId], dimensions: &[String]) -> Option<Vec<String>> {
        let Some(last) = members.last() else {
            return Some(Vec::new());
        };

        self.view.table.with_series(|index| {
            let is_intact = members.iter().all(|id| index.is_live(*id));
            is_intact.then(|| {
                dimensions
                    .iter()
                    .map(|key| index.tag(*last, key).into_owned())
                    .collect()
            })
        })
    }
}
