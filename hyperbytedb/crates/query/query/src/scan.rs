//! The reader's interface, below the operators of InfluxQL, Flux and SQL: read, filter, group, aggregate.
//!
//! A [`Scan`] describes the data to read from one measurement; a [`ScanReader`] returns it as Arrow batches. The
//! operators above this interface know nothing of the storage engine, so tests can run them on a reader in memory.
//! Aggregates are read from summaries where the filter concerns only tags.

mod predicate;
mod selector;

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;
use std::time::Instant;

use arrow_array::RecordBatch;

use crate::context::QueryContext;
use crate::distinct::Named;
use crate::error::QueryError;

pub use self::predicate::{
    Comparison, Condition, FieldComparison, Number, Predicate, RowTest, TestInput,
};
pub(crate) use self::selector::SelectorRule;
pub use crate::window::{BucketInterval, ScanWindow};
/// The type of a field.
pub use points::FieldType;
/// A time range in nanoseconds, both ends included.
pub use points::TimeSpan;
/// One measurement in one retention policy of a database.
pub use storage::TableName;

/// A field and the type to read it as.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct FieldRef {
    pub name: String,
    pub field_type: FieldType,
}

impl Named for FieldRef {
    fn name(&self) -> &str {
        &self.name
    }
}

/// The data to read from one measurement.
#[derive(Debug, Clone)]
pub struct Scan {
    pub table: TableName,
    pub time: TimeSpan,
    pub filter: Option<Predicate>,
    /// The tag keys to group by. A key that the measurement lacks yields ''.
    pub dimensions: Vec<String>,
    pub descending: bool,
    pub output: ScanOutput,
}

/// The columns of the result. They follow one string column for each dimension and the Int64 column `time`.
#[derive(Debug, Clone, PartialEq)]
pub enum ScanOutput {
    /// The points: a column for each field (null if the point lacks it), then a string column for each tag. Points with
    /// none of `fields` are left out.
    Rows {
        fields: Vec<FieldRef>,
        tags: Vec<String>,
        /// The maximum number of rows of each group, counted in scan order.
        limit: Option<u64>,
        /// If set, the reader may omit rows that are not in the top or bottom N.
        top_n: Option<TopN>,
        /// If set, the reader may omit all other rows.
        end_rows: Option<EndRows>,
    },
    /// One row for each group. With a window, one row for each bucket of a group in which any call has a value. `time`
    /// is the start of the bucket, or of the scan without a window. A call without a value in the bucket is null.
    Aggregates {
        window: Option<ScanWindow>,
        calls: Vec<AggregateCall>,
    },
}

impl ScanOutput {
    /// Returns the text columns that break ties between points with equal times. Series keys break any remaining ties.
    ///
    /// As in InfluxDB, all columns are sorted by name, and only the text columns before the first non-text column are
    /// used. The returned indices count the fields first and then the tags.
    #[must_use]
    pub fn leading_text_columns(&self) -> Vec<usize> {
        let ScanOutput::Rows { fields, tags, .. } = self else {
            return Vec::new();
        };
        let fields = fields
            .iter()
            .map(|field| (&field.name, field.field_type == FieldType::String));
        let tags = tags.iter().map(|tag| (tag, true));
        let mut columns: Vec<_> = fields.chain(tags).enumerate().collect();
        columns.sort_by_key(|(_, (name, _))| *name);
        let texts = columns.iter().take_while(|(_, (_, is_text))| *is_text);
        texts.map(|(index, _)| *index).collect()
    }
}

/// Keeps only the points of each bucket with the largest (or smallest) values of a numeric field. Ties are broken
/// arbitrarily.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TopN {
    /// The index among the fields.
    pub field: usize,
    pub count: usize,
    pub bottom: bool,
    pub window: Option<BucketInterval>,
}

/// The oldest or newest points of each group among those that have a field, including all ties.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EndRows {
    /// The index among the fields.
    pub field: usize,
    pub end: SeriesEnd,
}

/// One end of a series.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SeriesEnd {
    First,
    Last,
}

/// One aggregate or selector over one field.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct AggregateCall {
    pub function: AggregateFunction,
    pub field: FieldRef,
    /// Adds a nullable Int64 column after this one: the time of the selected point (`First`, `Last`, `Min`, `Max`).
    pub with_time: bool,
}

impl Named for AggregateCall {
    fn name(&self) -> &str {
        &self.field.name
    }
}

/// The functions that a reader can compute. Their results match InfluxDB's.
///
/// - `Count` and `CountDistinct` return an Int64. `Mean`, `Stddev` and `Median` return a Float64. All others return the
///   field's type.
/// - Integer sums wrap on overflow. Means do not.
/// - `SelectorRule` breaks the ties of `Min`, `Max`, `First` and `Last`.
/// - `Stddev`, `Median`, `Percentile`, `CountDistinct` and `Mode` accept only numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum AggregateFunction {
    Count,
    /// A sum of integers wraps.
    Sum,
    /// The scan fails if a sum of integers does not fit their type.
    CheckedSum,
    Mean,
    Min,
    Max,
    First,
    Last,
    /// The sample standard deviation; NaN for a single value.
    Stddev,
    Median,
    /// Points with equal values are ranked in scan order. This determines whose time is returned.
    Percentile(Percent),
    CountDistinct,
    /// The most frequent value; null if several are equally frequent.
    Mode,
}

impl AggregateFunction {
    /// Returns true if the function needs only constant state, not the values themselves.
    #[must_use]
    pub fn has_constant_state(self) -> bool {
        !matches!(
            self,
            Self::Median | Self::Percentile(_) | Self::CountDistinct | Self::Mode
        )
    }
}

/// A percentile. Stored as bits, so that functions can be compared for equality.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Percent(u64);

impl Percent {
    /// `percent` is between 0 and 100.
    #[must_use]
    pub fn new(percent: f64) -> Self {
        Self(percent.to_bits())
    }

    #[must_use]
    pub fn value(self) -> f64 {
        f64::from_bits(self.0)
    }

    /// The rank of the percentile in ascending order, rounded as in InfluxDB; `None` if there are too few values.
    #[must_use]
    pub fn rank(self, count: usize) -> Option<usize> {
        let rank = (count as f64 * self.value() / 100.0 + 0.5).floor() - 1.0;
        (rank >= 0.0 && rank < count as f64).then_some(rank as usize)
    }

    /// Returns true if the percentile exists once there are enough values.
    #[must_use]
    pub fn can_have_value(self) -> bool {
        let percent = self.value();
        percent > 0.0 && percent <= 100.0
    }
}

impl fmt::Display for Percent {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        f64::from_bits(self.0).fmt(out)
    }
}

/// The batches of a scan. Rows are sorted by:
///
/// 1. the values of the dimensions, compared bytewise;
/// 2. time, descending if `Scan::descending` is set;
/// 3. [`ScanOutput::leading_text_columns`], in the same direction as time, with null as the smallest value;
/// 4. series key.
///
/// Field columns are Float64, Int64, UInt64, Utf8 or Boolean.
pub type BatchStream = Box<dyn Iterator<Item = Result<RecordBatch, QueryError>> + Send>;

/// Describes how a reader would execute a scan.
#[derive(Debug, Clone, Default)]
pub struct ScanPlan {
    /// The name of the reader: `direct`.
    pub executor: &'static str,
    /// How the reader processes the rows.
    pub reason: &'static str,
    /// The number of series that match the filter.
    pub series: u64,
    /// The number of series of the measurement.
    pub total_series: u64,
    pub files: u64,
    pub file_bytes: u64,
    /// The block length of each file that has a summary, in nanoseconds.
    pub summary_blocks_ns: Vec<i64>,
    /// The number of sorted runs in memory.
    pub runs: u64,
    /// The number of time ranges in which sources overlap, so that their rows must be merged.
    pub merge_windows: u64,
    /// The approximate number of rows to read.
    pub rows: u64,
}

/// Receives the values of a group's dimensions. It must be quick, since writes to the table may wait for it.
pub type GroupVisitor<'a> = dyn FnMut(&[Cow<'_, str>]) + 'a;

/// The outcome of [`ScanReader::with_snapshot`].
pub enum KeptTables {
    /// All scans of this reader see the same state of each table.
    Reader(Arc<dyn ScanReader>),
    /// A field of this measurement was dropped or altered during the planning, so the plan may not fit it.
    Altered(String),
    /// The reader keeps no snapshots.
    Unsupported,
}

/// Executes scans. Call it only on threads that may block.
pub trait ScanReader: Send + Sync {
    /// Starts a scan.
    ///
    /// # Errors
    /// Fails if the engine or a file cannot be read, or a limit of `context` is exceeded. The iterator may also return
    /// errors.
    fn scan(&self, scan: &Scan, context: &QueryContext) -> Result<BatchStream, QueryError>;

    /// Keeps the tables of a plan as they are now, for scans within `reach`. The planning began at `planned_at`.
    ///
    /// # Errors
    /// When a table cannot be read.
    fn with_snapshot(
        &self,
        _tables: &[&TableName],
        _reach: TimeSpan,
        _planned_at: Instant,
        _context: &QueryContext,
    ) -> Result<KeptTables, QueryError> {
        Ok(KeptTables::Unsupported)
    }

    /// Calls `visit` at least once for each group of a scan that has a point with any field, in any order. The scan's
    /// filter must concern only tags, and its output is ignored.
    ///
    /// # Errors
    /// As [`ScanReader::scan`].
    fn visit_groups(
        &self,
        scan: &Scan,
        context: &QueryContext,
        visit: &mut GroupVisitor<'_>,
    ) -> Result<(), QueryError>;

    /// Describes how a scan would be executed, without reading rows; `None` if the measurement does not exist.
    ///
    /// # Errors
    /// As [`ScanReader::scan`].
    fn explain(&self, scan: &Scan, context: &QueryContext) -> Result<Option<ScanPlan>, QueryError>;

    /// Returns true if the statement is only being planned, in which case scans return no rows. Callers whose decisions
    /// depend on the rows should then assume the usual case.
    fn is_plan_only(&self) -> bool {
        false
    }
}
