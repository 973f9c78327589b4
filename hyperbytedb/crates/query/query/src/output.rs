//! The output of a statement.

pub mod table;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arrow_buffer::ScalarBuffer;
use influxql::ast::DataType;
use time_zones::Zone;

use crate::error::QueryError;
use crate::expression::column::Column;
use crate::slices::Sliceable;

/// The name and tags of a result series.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct SeriesKey {
    pub name: String,
    /// Sorted by key.
    pub tags: Vec<(String, String)>,
}

impl SeriesKey {
    /// The length of the name and the tags, in bytes.
    #[must_use]
    pub fn text_bytes(&self) -> usize {
        let tag_bytes = self.tags.iter().map(|(key, value)| key.len() + value.len());
        self.name.len() + tag_bytes.sum::<usize>()
    }
}

/// Rows of one result series. Chunks of the same series are adjacent; two adjacent chunks belong together if their keys
/// and columns are equal.
#[derive(Debug, Clone)]
pub struct SeriesChunk {
    pub key: Arc<SeriesKey>,
    /// The names of all columns, starting with the time column if there is one.
    pub columns: Arc<Vec<String>>,
    /// The time column in nanoseconds, if the result has one. It is the first column.
    pub times: Option<ScalarBuffer<i64>>,
    /// All other columns.
    pub values: Vec<Column>,
}

impl SeriesChunk {
    /// The number of rows.
    #[must_use]
    pub fn rows(&self) -> usize {
        match &self.times {
            Some(times) => times.len(),
            None => self.values.first().map_or(0, Column::len),
        }
    }

    /// A range of the rows.
    #[must_use]
    pub fn slice(&self, offset: usize, len: usize) -> SeriesChunk {
        SeriesChunk {
            key: Arc::clone(&self.key),
            columns: Arc::clone(&self.columns),
            times: self.times.as_ref().map(|times| times.slice(offset, len)),
            values: self.values.iter().map(|c| c.slice(offset, len)).collect(),
        }
    }

    /// The key and the names of the columns. Unlike an empty slice, this does not keep the rows in memory.
    #[must_use]
    pub fn header(&self) -> SeriesChunk {
        SeriesChunk {
            key: Arc::clone(&self.key),
            columns: Arc::clone(&self.columns),
            times: None,
            values: Vec::new(),
        }
    }

    /// Returns true if `other` continues this series.
    #[must_use]
    pub fn continues(&self, other: &SeriesChunk) -> bool {
        let same_key = Arc::ptr_eq(&self.key, &other.key) || self.key == other.key;
        same_key && (Arc::ptr_eq(&self.columns, &other.columns) || self.columns == other.columns)
    }
}

impl Sliceable for SeriesChunk {
    fn row_count(&self) -> usize {
        self.rows()
    }

    fn value_columns(&self) -> &[Column] {
        &self.values
    }

    fn slice_rows(&self, offset: usize, len: usize) -> Self {
        self.slice(offset, len)
    }
}

/// The chunks of a result, computed on demand.
pub type ChunkStream<'a> = Box<dyn Iterator<Item = Result<SeriesChunk, QueryError>> + Send + 'a>;

/// The result of a `SELECT`.
pub struct SelectOutput<'a> {
    /// The names of the columns, starting with the time.
    pub columns: Arc<Vec<String>>,
    /// The types of the columns after the time, where they are known in advance.
    pub types: Vec<Option<DataType>>,
    /// The trailing columns that `INTO` writes as tags.
    pub written_tags: Vec<String>,
    /// The time zone in which times are printed, unless the request sets an epoch.
    pub timezone: Option<Zone>,
    pub chunks: ChunkStream<'a>,
}

impl SelectOutput<'_> {
    /// Counts the rows as they are read.
    #[must_use]
    pub fn with_row_counter(self, rows: Arc<AtomicU64>) -> Self {
        let chunks = self.chunks.inspect(move |chunk| {
            if let Ok(chunk) = chunk {
                rows.fetch_add(chunk.rows() as u64, Ordering::Relaxed);
            }
        });
        Self {
            chunks: Box::new(chunks),
            ..self
        }
    }
}

/// The result of a statement.
pub enum StatementOutput<'a> {
    Select(SelectOutput<'a>),
    /// A complete result, such as that of most `SHOW` statements.
    Series(Vec<SeriesChunk>),
    /// The result of a `SHOW` statement that may have a row for each series.
    Listing(ChunkStream<'a>),
}

impl<'a> StatementOutput<'a> {
    /// The chunks of the result.
    pub fn into_chunks(self) -> ChunkStream<'a> {
        match self {
            StatementOutput::Select(select) => select.chunks,
            StatementOutput::Series(chunks) => Box::new(chunks.into_iter().map(Ok)),
            StatementOutput::Listing(chunks) => chunks,
        }
    }

    /// The time zone in which times are printed.
    #[must_use]
    pub fn timezone(&self) -> Option<Zone> {
        match self {
            StatementOutput::Select(select) => select.timezone,
            StatementOutput::Series(_) | StatementOutput::Listing(_) => None,
        }
    }
}
