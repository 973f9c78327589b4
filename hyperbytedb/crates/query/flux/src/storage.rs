//! What the interpreter needs from the node: buckets, points and the tag index ([`Storage`]), and limits on time and
//! memory ([`Budget`]).
//!
//! The node checks the client's rights in every call. It returns its own errors through
//! [`Error::node`](crate::Error::node).

mod predicate;

use std::any::Any;
use std::fmt;
use std::sync::Arc;

use arrow_array::{ArrayRef, Int64Array};
use points::{FieldType, TimeSpan};

use crate::alert::{AlertOutcome, AlertState};
use crate::error::{Error, Result};
use crate::table::{is_bound, is_time_or_value};

pub use predicate::{Comparison, FieldValue, Predicate, TextTest};

/// The pseudo tag that holds the measurement.
pub const MEASUREMENT: &str = "_measurement";
/// The pseudo tag that holds the name of the field.
pub const FIELD: &str = "_field";

/// Tag keys with their values, sorted by key. No value is empty.
pub type Tags = Arc<[(Arc<str>, Arc<str>)]>;

/// How a script names a bucket.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum BucketRef {
    /// A name, or `database/policy`.
    Name(String),
    /// As the script wrote it; the node checks its form.
    Id(String),
}

impl fmt::Display for BucketRef {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self::Name(text) | Self::Id(text)) = self;
        out.write_str(text)
    }
}

/// The right that a script needs on a bucket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    Read,
    Write,
}

/// A row of `buckets()`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Bucket {
    pub name: String,
    pub id: String,
    pub organization_id: String,
    /// The column `retentionPolicy`. Empty if the bucket's name does not include the policy.
    pub retention_policy: String,
    /// What InfluxQL calls the bucket, and whether that is the default policy.
    pub database: String,
    pub policy: String,
    pub is_default: bool,
    /// How long points are kept; 0 means forever.
    pub retention_period_ns: i64,
}

/// The points of a bucket at one moment, in a form that only the storage which took it knows.
pub type Snapshot = Arc<dyn Any + Send + Sync>;

/// The points to read.
#[derive(Debug, Clone)]
pub struct Read {
    pub bucket: BucketRef,
    /// The start of the range, inclusive. Always before `stop_ns`.
    pub start_ns: i64,
    /// The end of the range, exclusive.
    pub stop_ns: i64,
    /// Must be applied exactly: the interpreter does not test the rows again.
    pub predicate: Predicate,
    /// Where to read the points instead of the bucket's present state. The index is always read as it is now.
    pub snapshot: Option<Snapshot>,
}

/// The values of one field of one series.
#[derive(Debug, Clone)]
pub struct Series {
    pub measurement: Arc<str>,
    pub field: Arc<str>,
    /// The type of the stored values, also if `values` holds their counts or means.
    pub field_type: FieldType,
    pub tags: Tags,
    /// Ascending, without nulls, at least one.
    pub times: Int64Array,
    /// Float64, Int64, `UInt64`, Boolean or Utf8, without nulls.
    pub values: ArrayRef,
    /// The number of points behind each value, if [`Aggregate::with_counts`] asks for it.
    pub counts: Option<Int64Array>,
}

/// Series in the order of their measurement, then their tags, then their field. Each appears once and whole.
pub type SeriesStream<'a> = Box<dyn Iterator<Item = Result<Series>> + 'a>;

/// A reduction of each window of a series to one row. Windows without a point have no row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Aggregate {
    pub function: AggregateFunction,
    /// `None` is one window over the whole range.
    pub window: Option<FixedWindow>,
    /// Only with a selector: the row must have the time of the selected point. Otherwise any time in the window will
    /// do, such as its start, even if that is before the range.
    pub with_times: bool,
    /// Asks for [`Series::counts`].
    pub with_counts: bool,
    /// Only with `Count`, `Sum`, `Mean` and `Any`: the series of a measurement that agree in these tags may be combined, for each
    /// field. [`Series::tags`] then holds only these tags. Sorted, and without `_measurement` and `_field`.
    pub group_by: Option<Vec<Arc<str>>>,
    /// Only with `Last` and its times, without a window: further points that are needed.
    pub pivoted_row: Option<PivotedRow>,
    /// Only with `Min`, `Max`, `First` and `Last`: the series that do not win may be left out.
    pub contest: Option<Contest>,
}

/// A selector that picks one point for each window and field, among the series of a measurement that agree in some tags.
///
/// Of equal points, `Last` picks that of the last series, and the others that of the first. Only series with the same tag
/// keys compete, because the keys of all series become columns of the result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Contest {
    /// Sorted, and without `_measurement` and `_field`.
    pub tags: Vec<Arc<str>>,
    /// Whether `First` and `Last` ignore the times, so that only the order of the series counts.
    pub by_position: bool,
}

/// The last row with a value in some column, in the table that a pivot by `_time` and `_field` makes of a series.
///
/// Storage must return enough points that their pivot has the same such row, with the values of all fields at its time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PivotedRow {
    /// It need not be a field.
    pub column: Arc<str>,
    /// Whether the rows stay in the pivot's order, instead of being sorted by time.
    pub by_position: bool,
}

impl Aggregate {
    /// The function over the whole range of each series, without windows.
    pub(crate) fn whole(function: AggregateFunction) -> Self {
        Self {
            function,
            window: None,
            with_times: false,
            with_counts: false,
            group_by: None,
            pivoted_row: None,
            contest: None,
        }
    }

    /// Combines the series that agree in `columns`, if those are given.
    pub(crate) fn by_tags(self, columns: Option<&[Arc<str>]>) -> Self {
        let group_by = columns.map(sorted_tags);
        Self { group_by, ..self }
    }
}

/// Those of the columns that can be tags.
pub(crate) fn sorted_tags(columns: &[Arc<str>]) -> Vec<Arc<str>> {
    let is_tag = |name: &&Arc<str>| {
        !is_bound(name) && !is_time_or_value(name) && ![FIELD, MEASUREMENT].contains(&&***name)
    };
    let mut tags: Vec<_> = columns.iter().filter(is_tag).cloned().collect();
    tags.sort_unstable();
    tags
}

/// `Count` gives Int64 and `Mean` gives Float64; the others keep the field's type. Integer sums wrap around. Among equal
/// values, `Min` and `Max` select the earliest.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AggregateFunction {
    Count,
    Sum,
    Mean,
    Min,
    Max,
    First,
    Last,
    /// Some point. Like the next two, it takes no window.
    Any,
    /// At most this many of the earliest points, with their times.
    Head(usize),
    /// At most this many of the latest points, with their times.
    Tail(usize),
}

/// Windows that begin at `offset_ns + n * every_ns`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FixedWindow {
    /// Positive.
    pub every_ns: i64,
    /// In `0..every_ns`.
    pub offset_ns: i64,
}

/// Points of one series, to be written.
#[derive(Debug, Clone)]
pub struct Points {
    pub measurement: Arc<str>,
    pub tags: Tags,
    /// In any order, without nulls. Of two values with the same time and field, the later one wins.
    pub times: Int64Array,
    /// Arrays like [`Series::values`], but a null means that the point lacks the field. Each point has some field.
    pub fields: Vec<(Arc<str>, ArrayRef)>,
}

/// A request of `http.post`, as the script has given it. Any part may hold a secret, so it cannot be printed.
pub struct Post<'a> {
    pub url: &'a str,
    pub headers: Vec<(&'a str, &'a str)>,
    pub data: &'a [u8],
}

/// The task whose run executes a script.
#[derive(Debug, Clone, Default)]
pub struct RunningTask {
    /// As the API shows it. The state of an alert is stored under it. It cannot be part of the script, because a copy
    /// would then share the state.
    pub id: String,
    pub name: String,
    /// The state after the alert's previous run. Without it, the run loads a snapshot.
    pub alert_state: Option<Arc<AlertState>>,
    /// The highest number that the alert's state is known to have had.
    pub alert_sequence: i64,
    /// True if the clock was set back after the alert's last run. With an offset, the time of its state does not show that.
    pub is_rewound: bool,
    /// The `now()` of the alert's first run that may have lacked points which have arrived since.
    pub look_back_from_ns: Option<i64>,
    /// What [`Plan::send_notice`](crate::Plan::send_notice) tells the alert's receiver, after the name of the task.
    pub notice: Option<String>,
}

/// Numbers of a script's requests. Each includes the next.
#[derive(Debug, Clone, Copy, Default)]
pub struct RequestTally {
    pub attempted: u64,
    /// Those that have left the node.
    pub sent: u64,
    /// Those that were answered with a 2xx status, or with the 302 or 303 of a receiver that has done its work.
    pub delivered: u64,
}

impl RequestTally {
    /// The requests that were made after an earlier tally of the same run.
    pub(crate) fn since(self, earlier: Self) -> Self {
        Self {
            attempted: self.attempted - earlier.attempted,
            sent: self.sent - earlier.sent,
            delivered: self.delivered - earlier.delivered,
        }
    }
}

/// The node, as one client sees it.
///
/// Every method fails if the bucket is missing or the client lacks the right. Several streams may be open at once.
#[allow(clippy::missing_errors_doc)]
pub trait Storage {
    /// Called for every bucket of a script before its first table is read, so that the failure precedes the output.
    fn authorize(&self, bucket: &BucketRef, access: Access) -> Result<()>;

    /// The buckets that the client may see, sorted by name.
    fn buckets(&self) -> Result<Vec<Bucket>>;

    /// Announces the times that the script's results will read, so that the storage need not keep others.
    fn expect_reads(&self, _reach: TimeSpan) {}

    /// Keeps the points of a read as they are now. The snapshot answers that read and any narrower one.
    fn snapshot(&self, read: &Read) -> Result<Snapshot>;

    /// The series that have a matching point in the range, with those points.
    fn read(&self, read: &Read) -> Result<SeriesStream<'_>>;

    /// Like [`Storage::read`], with one row for each window.
    ///
    /// `None` declines, and the interpreter reads the points instead. The node must decline if `Sum`, `Mean`, `Min` or
    /// `Max` meets a field that is no number.
    fn aggregate(&self, read: &Read, aggregate: &Aggregate) -> Result<Option<SeriesStream<'_>>>;

    /// The tag keys of the matching series, in any order and with repetitions, without `_measurement` and `_field`.
    ///
    /// The predicate tests no values. The range may be widened to the shard groups that it touches.
    fn tag_keys(&self, read: &Read) -> Result<Vec<String>>;

    /// The values of a tag, which may be `_measurement` or `_field`. Otherwise like [`Storage::tag_keys`], except that the
    /// predicate may test values and fields. The result may then have too many.
    fn tag_values(&self, read: &Read, key: &str) -> Result<Vec<String>>;

    /// Returns when the points are stored. A partial write is an error.
    fn write(&self, bucket: &BucketRef, points: &[Points]) -> Result<()>;

    /// Reports that rows of `to` overwrite each other. Unless this fails, they are written, and the last one wins.
    fn allow_overwrite(&self, cause: Error) -> Result<()> {
        Err(cause)
    }

    /// Sends a request, and returns the status of the response; 0 if there is none, but the script may go on.
    fn post(&self, _request: &Post<'_>) -> Result<u16> {
        Err(Error::script("this storage sends no requests"))
    }

    /// Announces the URL of an endpoint, before it is known whether there are rows to send.
    fn check_endpoint(&self, _url: &str) {}

    /// Reports that an endpoint cannot build the request for a row. Unless this fails, it goes on with the next row.
    fn skip_request(&self, cause: Error) -> Result<()> {
        Err(cause)
    }

    /// Called after the last result. Fails with an error that was put off, so that the script could go on.
    fn finish(&self) -> Result<()> {
        Ok(())
    }

    /// The value of a secret.
    fn secret(&self, _name: &str) -> Result<String> {
        Err(Error::script("this storage has no secrets"))
    }

    /// Fails unless a task runs the script.
    fn task(&self) -> Result<RunningTask> {
        Err(Error::script("this storage runs no tasks"))
    }

    /// How long a bucket keeps its points; `None` for ever.
    fn retention_ns(&self, _bucket: &BucketRef) -> Result<Option<i64>> {
        Ok(None)
    }

    /// What has become of the script's requests so far.
    fn requests(&self) -> RequestTally {
        RequestTally::default()
    }

    /// Takes the outcome of the task's alert. A later call replaces it.
    fn keep_alert(&self, _outcome: AlertOutcome) {}
}

/// The memory and the time that a running script may use.
#[allow(clippy::missing_errors_doc)]
pub trait Budget {
    /// Fails if the script must stop. Called every few thousand rows or steps.
    fn check(&self) -> Result<()>;

    /// The limit that the script's columns count against. Called once for each execution.
    fn memory(&self) -> Arc<dyn MemoryLimit>;
}

/// The memory of a running script.
#[allow(clippy::missing_errors_doc)]
pub trait MemoryLimit: Send + Sync {
    /// Fails, and reserves nothing, if the script would hold too much.
    fn reserve(&self, bytes: usize) -> Result<()>;

    /// Returns bytes that [`MemoryLimit::reserve`] granted.
    fn release(&self, bytes: usize);
}
