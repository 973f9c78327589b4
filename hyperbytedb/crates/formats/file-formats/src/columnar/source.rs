//! Reads the record batches of a Parquet file, an Arrow file or an Arrow stream.

use std::fs::File;
use std::io::Seek;
use std::os::unix::fs::FileExt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use arrow_array::{RecordBatch, RecordBatchReader};
use arrow_ipc::reader::{FileReader, StreamReader};
use arrow_schema::{DataType, Field, Schema, SchemaRef};
use parquet::arrow::ProjectionMask;
use parquet::arrow::arrow_reader::{
    ArrowReaderMetadata, ArrowReaderOptions, ParquetRecordBatchReaderBuilder,
};

use super::ColumnarError;
use super::arrow_sizes::SizeCheck;
use super::values::text_bytes;

const PARQUET_MAGIC: &[u8] = b"PAR1";
const ARROW_MAGIC: &[u8] = b"ARROW1";
const STREAM_MAGIC: &[u8] = &[0xff; 4];

/// The size of a batch. With more rows, each series of an interleaved file gets longer runs, which a node stores faster.
const BATCH_CELLS: usize = 1 << 20;
const MAX_BATCH_ROWS: usize = 1 << 16;
/// A dictionary can repeat one long text in all rows of a batch.
const MAX_BATCH_TEXT_BYTES: usize = 16 << 20;

pub(crate) fn has_magic(head: &[u8]) -> bool {
    [PARQUET_MAGIC, ARROW_MAGIC, STREAM_MAGIC]
        .iter()
        .any(|magic| head.starts_with(magic))
}

enum Kind {
    Parquet(ArrowReaderMetadata),
    ArrowFile,
    ArrowStream,
}

pub(super) struct Source {
    file: File,
    kind: Kind,
    schema: SchemaRef,
}

/// Runs a decoder. The libraries trust some of a file's sizes, and panic if those are wrong.
fn decode<T, E: ToString>(decoder: impl FnOnce() -> Result<T, E>) -> Result<T, ColumnarError> {
    catch_unwind(AssertUnwindSafe(decoder))
        .map_err(|_| ColumnarError::damaged("its sizes contradict each other"))?
        .map_err(ColumnarError::damaged)
}

impl Source {
    pub(super) fn open(file: File) -> Result<Self, ColumnarError> {
        let mut head = [0; ARROW_MAGIC.len()];
        file.read_exact_at(&mut head, 0)
            .map_err(ColumnarError::damaged)?;
        let kind = match &head[..] {
            ARROW_MAGIC => SizeCheck::new(&file)?
                .check_file()
                .map(|()| Kind::ArrowFile)?,
            head if head.starts_with(STREAM_MAGIC) => SizeCheck::new(&file)?
                .check_stream()
                .map(|()| Kind::ArrowStream)?,
            _ => Kind::Parquet(decode(|| load_parquet(&file))?),
        };

        let mut source = Self {
            file,
            kind,
            schema: Arc::new(Schema::empty()),
        };
        source.schema = match &source.kind {
            Kind::Parquet(metadata) => metadata.schema().clone(),
            _ => source.reader(None, 1)?.schema(),
        };
        Ok(source)
    }

    pub(super) fn schema(&self) -> &Schema {
        &self.schema
    }

    /// Batches of a bounded size, with only the given columns, whose positions must be sorted.
    pub(super) fn batches(
        &self,
        columns: &[usize],
    ) -> Result<impl Iterator<Item = Result<RecordBatch, ColumnarError>> + use<>, ColumnarError>
    {
        let max_rows = (BATCH_CELLS / columns.len()).clamp(1, MAX_BATCH_ROWS);
        let mut reader = self.reader(Some(columns), max_rows)?;
        let mut rest: Option<RecordBatch> = None;

        let mut next_batch = move || loop {
            if let Some(batch) = rest.take().filter(|batch| batch.num_rows() > 0) {
                let mut rows = batch.num_rows().min(max_rows);
                while rows > 1 && text_bytes(&batch.slice(0, rows)) > MAX_BATCH_TEXT_BYTES {
                    rows /= 2;
                }
                rest = Some(batch.slice(rows, batch.num_rows() - rows));
                return Ok(Some(batch.slice(0, rows)));
            }

            rest = decode(|| reader.next().transpose())?;
            if rest.is_none() {
                return Ok(None);
            }
        };
        Ok(std::iter::from_fn(move || next_batch().transpose()))
    }

    fn reader(
        &self,
        columns: Option<&[usize]>,
        rows: usize,
    ) -> Result<Box<dyn RecordBatchReader>, ColumnarError> {
        let mut file = self.file.try_clone()?;
        file.rewind()?;

        let projection = columns.map(<[usize]>::to_vec);
        Ok(match &self.kind {
            Kind::ArrowFile => Box::new(decode(|| FileReader::try_new_buffered(file, projection))?),
            Kind::ArrowStream => {
                Box::new(decode(|| StreamReader::try_new_buffered(file, projection))?)
            }
            Kind::Parquet(metadata) => {
                let mask = ProjectionMask::roots(
                    metadata.parquet_schema(),
                    projection.unwrap_or_default(),
                );
                let builder =
                    ParquetRecordBatchReaderBuilder::new_with_metadata(file, metadata.clone());
                Box::new(decode(|| {
                    builder.with_projection(mask).with_batch_size(rows).build()
                })?)
            }
        })
    }
}

/// Texts are read as views, so that a dictionary's values are not copied for each row.
fn load_parquet(file: &File) -> parquet::errors::Result<ArrowReaderMetadata> {
    let stated = ArrowReaderMetadata::load(file, ArrowReaderOptions::new())?;
    let with_views = stated.schema().fields().iter().map(|field| {
        let data_type = match field.data_type() {
            DataType::Utf8 | DataType::LargeUtf8 => DataType::Utf8View,
            DataType::Binary | DataType::LargeBinary => DataType::BinaryView,
            other => other.clone(),
        };
        Field::clone(field).with_data_type(data_type)
    });

    let schema = Schema::new_with_metadata(
        with_views.collect::<Vec<Field>>(),
        stated.schema().metadata().clone(),
    );
    ArrowReaderMetadata::try_new(
        stated.metadata().clone(),
        ArrowReaderOptions::new().with_schema(Arc::new(schema)),
    )
}
