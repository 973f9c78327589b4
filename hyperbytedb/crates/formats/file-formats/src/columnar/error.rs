//! Why a Parquet or Arrow file cannot be imported. The messages use the command-line names of options.

use std::io;

use arrow_schema::DataType;
use thiserror::Error;

use crate::CsvError;
use crate::csv::{excerpt, shell_quote_item, types_option};

#[derive(Debug, Error)]
pub enum ColumnarError {
    #[error(transparent)]
    Read(#[from] io::Error),
    /// A question that a CSV file would get too.
    #[error(transparent)]
    Table(#[from] CsvError),
    #[error("the file is damaged or incomplete ({0}); copy or write it again")]
    Damaged(String),
    #[error(
        "this is one of a node's own data files, which also have overwritten and deleted points; use `hyperbytedb restore \
         --merge --from DIRECTORY` with the node's directory"
    )]
    DataFile,
    #[error("several columns are called {0:?}; rename one of them where the file is written")]
    RepeatedName(String),
    #[error("the file has no column with values; leave one out of --tags and --ignore")]
    NoFields,
    #[error(
        "column {column:?} has the type {data_type}, which no field has; use {}--ignore {}",
        as_field.map(|field_type| format!("{}, or ", types_option(column, field_type))).unwrap_or_default(),
        shell_quote_item(column)
    )]
    UnsupportedType {
        column: String,
        data_type: DataType,
        /// The type that keeps its values, if there is one.
        as_field: Option<&'static str>,
    },
    #[error(
        "column {0:?} has text; use {as_field} to store it as a field, or --tags {name} if it says which sensor or source a row is from",
        as_field = types_option(.0, "string"),
        name = shell_quote_item(.0)
    )]
    TagOrField(String),
    #[error(
        "column {0:?} has numbers, but the file does not say what they count; if they are Unix times, use --precision s, ms, u or \
         ns, and otherwise --time-format, such as ymd for 20260131"
    )]
    TimeUnit(String),
    #[error(
        "column {0:?} has periods of pandas; convert them with to_timestamp() where the file is written"
    )]
    Periods(String),
    #[error(
        "column {0:?} has times of day, but the time must be in one column; add them to their dates where the file is written. \
         If they are no part of the time, use --ignore {name}",
        name = shell_quote_item(.0)
    )]
    TimeOfDay(String),
    #[error(
        "a tag or field cannot be called \"time\"; use --time 'time' if it is the time, or else --ignore 'time'"
    )]
    ReservedName,
    #[error(
        "column {column:?}: row {row} has {value}, which {reason}; correct that value, or use --ignore {}",
        shell_quote_item(column)
    )]
    InvalidValue {
        column: String,
        row: u64,
        value: f64,
        reason: &'static str,
    },
    #[error(
        "column {column:?}: row {row} has {value}, with more digits than a float keeps; use {rounded} to round it, or {exact} to keep it",
        rounded = types_option(column, "float"),
        exact = types_option(column, "string")
    )]
    LongDecimal {
        column: String,
        row: u64,
        value: String,
    },
    #[error(
        "column {column:?} cannot be converted ({reason}); give it another role or type, or use --ignore {}",
        shell_quote_item(column)
    )]
    Conversion { column: String, reason: String },
}

impl ColumnarError {
    pub(super) fn damaged(cause: impl ToString) -> Self {
        Self::Damaged(excerpt(&cause.to_string()))
    }
}
