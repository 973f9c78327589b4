//! The messages on the control socket.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::{Enumeration, Message, Oneof};

/// A message from the node.
#[derive(Clone, PartialEq, Message)]
pub struct NodeMessage {
    #[prost(oneof = "Request", tags = "1, 2, 3, 4")]
    pub request: Option<Request>,
}

#[derive(Clone, PartialEq, Oneof)]
pub enum Request {
    #[prost(message, tag = "1")]
    Start(Start),
    #[prost(message, tag = "2")]
    Run(Run),
    #[prost(message, tag = "3")]
    ScanOpened(ScanOpened),
    #[prost(message, tag = "4")]
    RowEstimate(RowEstimate),
}

/// A message from the engine.
#[derive(Clone, PartialEq, Message)]
pub struct EngineMessage {
    #[prost(oneof = "Event", tags = "1, 2, 3, 4")]
    pub event: Option<Event>,
}

#[derive(Clone, PartialEq, Oneof)]
pub enum Event {
    #[prost(message, tag = "1")]
    OpenScan(OpenScan),
    /// The next bytes of the formatted result.
    #[prost(bytes, tag = "2")]
    Output(Bytes),
    #[prost(message, tag = "3")]
    Done(Done),
    #[prost(message, tag = "4")]
    EstimateRows(EstimateRows),
}

/// The first message. The engine's working directory is empty and is the only one that it may write to.
#[derive(Clone, PartialEq, Message)]
pub struct Start {
    #[prost(uint32, tag = "1")]
    pub protocol_version: u32,
    /// Whether to confine the process with Landlock and seccomp, and to refuse to start without them.
    #[prost(bool, tag = "2")]
    pub sandbox: bool,
    #[prost(uint64, tag = "3")]
    pub memory_bytes_max: u64,
    /// The most bytes that sorts, joins and aggregations may write to disk.
    #[prost(uint64, tag = "4")]
    pub spill_bytes_max: u64,
    #[prost(uint32, tag = "5")]
    pub threads: u32,
    /// Turns off every check above the sandbox. Only tests of the sandbox set this; a node never does.
    #[prost(bool, tag = "6")]
    pub skip_statement_checks: bool,
    /// Narrows reads even where that costs more than it saves. Tests set this to get by with small tables.
    #[prost(bool, tag = "7")]
    pub ignore_costs: bool,
    /// The TZif file of each time zone, by its name. They replace the rules that are built into chDB.
    #[prost(btree_map = "string, bytes", tag = "8")]
    pub zone_rules: BTreeMap<String, Bytes>,
    /// Leaves the engine at the node's CPU priority. Tests set this, because they keep all processors busy.
    #[prost(bool, tag = "9")]
    pub keep_priority: bool,
}

/// Applies `changes`, then runs one statement.
#[derive(Clone, PartialEq, Message)]
pub struct Run {
    #[prost(message, optional, tag = "1")]
    pub changes: Option<CatalogChanges>,
    /// The statement as the user sent it. Any `FORMAT` clause in it is replaced by `format`.
    #[prost(string, tag = "2")]
    pub text: String,
    /// The name of a ClickHouse output format.
    #[prost(string, tag = "3")]
    pub format: String,
    /// The current database, or empty for none.
    #[prost(string, tag = "4")]
    pub database: String,
    /// Values for `{name:Type}` placeholders, in ClickHouse's escaped text format.
    #[prost(btree_map = "string, string", tag = "5")]
    pub parameters: BTreeMap<String, String>,
    /// ClickHouse settings for this statement. They come from the user.
    #[prost(btree_map = "string, string", tag = "6")]
    pub settings: BTreeMap<String, String>,
    /// Scans every row, whatever the statement's conditions are.
    #[prost(bool, tag = "7")]
    pub skip_pushdown: bool,
    /// Gives `DateTime` columns the type `DateTime64(0)`, which Arrow gets as a timestamp instead of an integer.
    #[prost(bool, tag = "8")]
    pub cast_to_timestamps: bool,
}

/// Changes to the engine's databases and views, applied in the order of the fields.
#[derive(Clone, PartialEq, Message)]
pub struct CatalogChanges {
    /// The ids of tables to drop.
    #[prost(uint32, repeated, tag = "1")]
    pub drop_tables: Vec<u32>,
    #[prost(string, repeated, tag = "2")]
    pub drop_databases: Vec<String>,
    #[prost(string, repeated, tag = "3")]
    pub create_databases: Vec<String>,
    #[prost(message, repeated, tag = "4")]
    pub create_tables: Vec<Table>,
}

/// A measurement as SQL sees it.
#[derive(Clone, PartialEq, Message)]
pub struct Table {
    /// Never reused within one engine process.
    #[prost(uint32, tag = "1")]
    pub id: u32,
    #[prost(string, tag = "2")]
    pub database: String,
    #[prost(string, tag = "3")]
    pub name: String,
    /// The time column comes first. Other messages refer to a column by its index.
    #[prost(message, repeated, tag = "4")]
    pub columns: Vec<Column>,
}

#[derive(Clone, PartialEq, Message)]
pub struct Column {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(enumeration = "ColumnType", tag = "2")]
    pub column_type: i32,
}

/// The type of a column, with its Arrow type in a scan and its type in SQL.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
pub enum ColumnType {
    /// `Timestamp(Nanosecond, "UTC")` without nulls; `DateTime64(9, 'UTC')`.
    Time = 0,
    /// `Dictionary(Int32, Utf8)` without nulls; `LowCardinality(String)`. A missing tag is the empty string.
    Tag = 1,
    /// `Float64`; `Nullable(Float64)`.
    Float = 2,
    /// `Int64`; `Nullable(Int64)`.
    Integer = 3,
    /// `UInt64`; `Nullable(UInt64)`.
    Unsigned = 4,
    /// `Boolean`; `Nullable(Bool)`.
    Boolean = 5,
    /// `Utf8`; `Nullable(String)`.
    String = 6,
}

/// Asks roughly how many rows of a table lie in `ranges`. The node reads none of them.
#[derive(Clone, PartialEq, Message)]
pub struct EstimateRows {
    #[prost(uint32, tag = "1")]
    pub table_id: u32,
    #[prost(message, repeated, tag = "2")]
    pub ranges: Vec<ScanRange>,
    /// The columns that count towards [`RowEstimate::row_bytes`]. For string fields, the node reads the footers of its
    /// local files.
    #[prost(uint32, repeated, tag = "3")]
    pub columns: Vec<u32>,
    /// If positive, the node also estimates the partial aggregates in time buckets of this length.
    #[prost(int64, tag = "4")]
    pub bucket_ns: i64,
}

/// Answers [`EstimateRows`].
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct RowEstimate {
    #[prost(uint64, tag = "1")]
    pub rows: u64,
    /// The size of a row with the requested columns. A tag counts with its longest value, and string fields with their
    /// mean length in the part of the table where they are longest.
    #[prost(uint64, tag = "2")]
    pub row_bytes: u64,
    /// The number of pairs of a series and a time bucket that have a row.
    #[prost(uint64, tag = "3")]
    pub series_buckets: u64,
    /// The same, if the series that agree in the requested tags count as one.
    #[prost(uint64, tag = "4")]
    pub cells: u64,
    /// The most series that one of the ranges selects.
    #[prost(uint64, tag = "5")]
    pub series: u64,
}

/// Asks for the rows of a table. The engine applies the statement's conditions again, so extra rows do no harm.
#[derive(Clone, PartialEq, Message)]
pub struct OpenScan {
    /// Repeated in [`ScanOpened`].
    #[prost(uint32, tag = "1")]
    pub scan_id: u32,
    #[prost(uint32, tag = "2")]
    pub table_id: u32,
    /// Column indexes. The stream has these columns in this order, and at least one column in all.
    #[prost(uint32, repeated, tag = "3")]
    pub columns: Vec<u32>,
    /// A row is needed if it is in any of these ranges. They may overlap; each row is sent once.
    #[prost(message, repeated, tag = "4")]
    pub ranges: Vec<ScanRange>,
    /// Rows that are needed besides those in `ranges`.
    #[prost(message, repeated, tag = "5")]
    pub newest: Vec<NewestRows>,
    /// Asks for partial aggregates of the rows instead of the rows.
    #[prost(message, optional, tag = "6")]
    pub partials: Option<Partials>,
    /// Of the rows in `ranges`, only these are needed; if there are none, all are. It does not go with `newest` or
    /// `partials`. There may be two, and then a row may be sent twice.
    #[prost(message, repeated, tag = "7")]
    pub top: Vec<TopRows>,
    /// Of the rows in `ranges`, only those that meet all these conditions are needed. They do not go with `newest`,
    /// `partials` or `top`.
    #[prost(message, repeated, tag = "8")]
    pub fields: Vec<FieldAlternatives>,
}

/// Holds for a row that meets at least one of the conditions.
#[derive(Clone, PartialEq, Message)]
pub struct FieldAlternatives {
    #[prost(message, repeated, tag = "1")]
    pub conditions: Vec<FieldCondition>,
}

/// Compares a requested field with a number, without rounding either. It is false for a row that lacks the field.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct FieldCondition {
    #[prost(uint32, tag = "1")]
    pub column: u32,
    #[prost(enumeration = "FieldOperator", tag = "2")]
    pub operator: i32,
    #[prost(oneof = "FieldNumber", tags = "3, 4")]
    pub number: Option<FieldNumber>,
}

/// The field is on its left side.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Enumeration)]
pub enum FieldOperator {
    Equal = 0,
    Less = 1,
    LessOrEqual = 2,
    Greater = 3,
    GreaterOrEqual = 4,
}

#[derive(Clone, Copy, PartialEq, Oneof)]
pub enum FieldNumber {
    #[prost(sint64, tag = "3")]
    Integer(i64),
    #[prost(double, tag = "4")]
    Float(f64),
}

/// The first `count` rows of each series in the order of a column, and all that tie with the last of them. Nulls come
/// last in either direction. All columns must be among the requested ones.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct TopRows {
    /// The time or a numeric field.
    #[prost(uint32, tag = "1")]
    pub column: u32,
    #[prost(uint32, tag = "2")]
    pub count: u32,
    #[prost(bool, tag = "3")]
    pub is_ascending: bool,
    /// Only the rows in which all these fields have a value count.
    #[prost(uint32, repeated, tag = "4")]
    pub required_fields: Vec<u32>,
    /// Only in the order of time: for each of these fields, the first `count` rows with a value of it are needed too.
    #[prost(uint32, repeated, tag = "5")]
    pub sought_fields: Vec<u32>,
    /// Only in the order of a field: whether just the first `count` rows of all series together are needed, with their ties.
    #[prost(bool, tag = "6")]
    pub is_across_series: bool,
}

/// The newest `count` rows in any of `ranges`, and all rows there that are as new as the oldest of them.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct NewestRows {
    #[prost(message, repeated, tag = "1")]
    pub ranges: Vec<ScanRange>,
    #[prost(uint32, tag = "2")]
    pub count: u32,
}

/// Each row of the stream stands for one or more points of one cell: they have the same values in the requested tags,
/// and lie in one bucket of one period. Its time is any time in that cell. A cell may come in several rows, and each
/// point is in exactly one. A column for each call follows the requested columns.
///
/// The requested columns may end with numeric fields. Each has the lowest value among the row's points, and so is null
/// exactly if none of them has the field.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Partials {
    #[prost(message, repeated, tag = "1")]
    pub calls: Vec<PartialCall>,
    /// They do not overlap, and together they cover all times.
    #[prost(message, repeated, tag = "2")]
    pub periods: Vec<Period>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Message)]
pub struct PartialCall {
    #[prost(enumeration = "PartialFunction", tag = "1")]
    pub function: i32,
    /// The index of a field. The functions of whole points ignore it.
    #[prost(uint32, tag = "2")]
    pub column: u32,
}

/// Counts are integers. Except for `FloatSum`, the other functions of a field have its type, which must be a number. They
/// are null if no point has the field.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Enumeration)]
pub enum PartialFunction {
    /// The number of points, whichever fields they have.
    Points = 0,
    Count = 1,
    /// A cell whose sum of integers does not fit their type comes in several rows.
    Sum = 2,
    Min = 3,
    Max = 4,
    /// The sum as a float, which does not wrap around. The same scan must ask for the field's `Count`.
    FloatSum = 5,
    /// The time of the earliest point, whichever fields it has.
    FirstTime = 6,
    /// The same for the latest point.
    LastTime = 7,
    /// The lower 64 bits of a sum of integers. It never needs further rows, and so is quick for a mean of large ones.
    WrappingSum = 8,
}

/// A time range, in nanoseconds with both ends included.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Period {
    #[prost(sint64, tag = "1")]
    pub min_time: i64,
    #[prost(sint64, tag = "2")]
    pub max_time: i64,
    /// The length of its buckets, which are counted from 1970. With 0, the period is one bucket.
    #[prost(int64, tag = "3")]
    pub bucket_ns: i64,
}

/// The rows in a time range whose tags satisfy all of the conditions.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct ScanRange {
    /// In nanoseconds, inclusive.
    #[prost(sint64, tag = "1")]
    pub min_time: i64,
    /// In nanoseconds, inclusive.
    #[prost(sint64, tag = "2")]
    pub max_time: i64,
    #[prost(message, repeated, tag = "3")]
    pub tags: Vec<TagCondition>,
}

impl ScanRange {
    pub const ALL: Self = Self {
        min_time: i64::MIN,
        max_time: i64::MAX,
        tags: Vec::new(),
    };
}

/// A tag has one of `values`, or matches `pattern`. The empty string stands for a missing tag.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct TagCondition {
    #[prost(uint32, tag = "1")]
    pub column: u32,
    #[prost(string, repeated, tag = "2")]
    pub values: Vec<String>,
    /// A regular expression in RE2's syntax. If it is given, `values` are ignored.
    #[prost(string, optional, tag = "3")]
    pub pattern: Option<String>,
    /// Selects all other series instead.
    #[prost(bool, tag = "4")]
    pub is_negated: bool,
}

/// Comes with the socket that carries the rows. If a scan fails, the node kills the engine before it closes that socket,
/// since the engine would take the end of the stream for the end of the table.
#[derive(Clone, PartialEq, Message)]
pub struct ScanOpened {
    #[prost(uint32, tag = "1")]
    pub scan_id: u32,
}

/// Ends the start of the engine, or a statement.
#[derive(Clone, PartialEq, Message)]
pub struct Done {
    #[prost(message, optional, tag = "1")]
    pub error: Option<EngineError>,
    /// The engine's state is uncertain, so it must not run another statement.
    #[prost(bool, tag = "2")]
    pub must_restart: bool,
    /// The number of rows in the result, for the statement summary.
    #[prost(uint64, tag = "3")]
    pub rows: u64,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct EngineError {
    /// ClickHouse's error code, such as 62 for a syntax error.
    #[prost(uint32, tag = "1")]
    pub code: u32,
    /// Without the `Code: N. DB::Exception:` prefix. Positions refer to the text that the user sent.
    #[prost(string, tag = "2")]
    pub message: String,
}
