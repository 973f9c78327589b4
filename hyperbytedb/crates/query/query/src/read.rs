//! Executes a [`Scan`](crate::scan::Scan) against the storage engine. `snapshot` keeps the tables, `open` selects
//! the series, `layout` and `field` resolve the columns, `direct` reads the rows, and `plan` describes the scan.

mod cost;
mod direct;
mod field;
mod layout;
mod open;
mod plan;
mod snapshot;

pub use direct::{
    Contest, DirectReader, FieldPoints, GroupSlice, GroupSlices, NewestPoints, PartialAggregates,
    PointOrder, PointSelection, SelectedSeries, SeriesBatch, SeriesPoints, SeriesRows, SeriesScan,
    SeriesStream, TableCall, TableColumn, TablePeriod, TableRange, TopPoints, aggregate_table,
    scan_table,
};
pub use snapshot::Snapshot;
