//! Reads the earlier readings of one meter, for the zeros that may be a dropout.

use influxql::ast::DataType;
use storage::SeriesFilter;

use super::column;
use crate::aggregate::{ReadingHistory, ReadingVisitor, SeriesPoint};
use crate::blocks::GroupKey;
use crate::error::QueryError;
use crate::scan::{Condition, FieldRef, Predicate, Scan, ScanOutput, TableName, TimeSpan};
use crate::select::source::{ScanContext, run_scan};
use crate::window::MIN_TIME;

/// A few readings usually decide. The pages grow because a meter may have repeated one reading for months.
const FIRST_PAGE_ROWS: u64 = 16;
const MAX_PAGE_ROWS: u64 = 1 << 14;

/// What the searches in all series of a table share.
pub(super) struct TableHistory<'a> {
    pub table: TableName,
    /// The statement's whole condition.
    pub filter: Option<Predicate>,
    /// The tags that identify a series.
    pub dimensions: Vec<String>,
    pub scans: ScanContext<'a>,
}

/// The readings of one field in one series.
pub(super) struct SeriesHistory<'a> {
    pub table: &'a TableHistory<'a>,
    pub series: &'a GroupKey,
    pub field: &'a FieldRef,
    /// The type of the call, to which the readings are cast.
    pub data_type: DataType,
}

impl SeriesHistory<'_> {
    fn filter(&self) -> Predicate {
        let tags = self.table.dimensions.iter().zip(&self.series.values);
        let equalities = tags.map(|(key, value)| SeriesFilter::Equal {
            key: key.clone(),
            value: value.clone(),
        });
        let series = SeriesFilter::And(equalities.collect());
        match self.table.filter.clone() {
            Some(filter) => filter.and_tags(series),
            None => Condition::Tags(series).into(),
        }
    }

    /// The newest `limit` rows up to a time, newest first.
    fn read_page(&self, last_time: i64, limit: u64) -> Result<Vec<SeriesPoint>, QueryError> {
        let scan = Scan {
            table: self.table.table.clone(),
            time: TimeSpan::new(MIN_TIME, last_time),
            filter: Some(self.filter()),
            dimensions: Vec::new(),
            descending: true,
            output: ScanOutput::Rows {
                fields: vec![self.field.clone()],
                tags: Vec::new(),
                limit: Some(limit),
                top_n: None,
                end_rows: None,
            },
        };

        let mut page = Vec::new();
        for block in run_scan(&scan, &self.table.scans)? {
            let block = block?;
            let values = column(&block, 0)?.cast(self.data_type);
            let times = block.times.iter().enumerate();
            page.extend(times.map(|(row, &time)| SeriesPoint {
                time,
                value: values.value(row),
            }));
        }
        Ok(page)
    }
}

impl ReadingHistory for SeriesHistory<'_> {
    fn visit_before(&self, time: i64, visit: &mut ReadingVisitor<'_>) -> Result<(), QueryError> {
        let mut last_time = time.saturating_sub(1);
        let mut limit = FIRST_PAGE_ROWS;
        loop {
            self.table.scans.budget.check()?;
            let page = self.read_page(last_time, limit)?;

            // A merged series has several rows at one time, of which the largest counts. The limit may have cut off some
            // of the oldest time, so the next page begins with that time.
            let is_full = page.len() as u64 >= limit;
            let cut_time = page.last().map(|row| row.time).filter(|_| is_full);
            let whole_times = page
                .chunk_by(|a, b| a.time == b.time)
                .filter(|rows| Some(rows[0].time) != cut_time);
            for rows in whole_times {
                let largest =
                    rows.iter().fold(
                        &rows[0],
                        |best, row| if row.supersedes(best) { row } else { best },
                    );
                if visit(&largest.value)?.is_break() {
                    return Ok(());
                }
            }

            let Some(cut_time) = cut_time else {
                return Ok(());
            };
            if limit < MAX_PAGE_ROWS || cut_time == last_time {
                limit = limit.saturating_mul(4);
            }
            last_time = cut_time;
        }
    }
}
