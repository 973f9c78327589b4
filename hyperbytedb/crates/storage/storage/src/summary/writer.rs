//! Builds the summary of a data file, one segment at a time.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::ops::Range;
use std::path::Path;

use points::TimeSpan;
use zstd::bulk::Compressor;

use super::format::{FieldInfo, StoredIndex, Trailer, fingerprint};
use super::statistics::{BlockRun, BlockStatistics, StatisticColumn, add_values, into_columns};
use super::{BLOCK_LENGTHS, chunk};
use crate::catalog::file::FileEntry;
use crate::error::{Result, StorageError};
use crate::long_work;
use crate::parquet::access::DataFiles;
use crate::parquet::footer::Footer;
use crate::parquet::read::{ReadMode, RowRange};
use crate::parquet::series_ranges::{SeriesEncoder, SeriesRange, SeriesSpan};
use crate::rows::{ColumnId, Rows};
use crate::series::SeriesId;

/// The number of blocks at which a segment ends. A query of one series decodes whole chunks, while each chunk has a
/// fixed cost in space.
const SEGMENT_BLOCKS: u64 = 2048;
/// The number of blocks, counted once per field, whose statistics are in memory at once.
const MAX_OPEN_BLOCKS: u64 = 1 << 16;
/// The maximum number of rows, and the approximate bytes, that are read at once.
const READ_ROWS: u64 = 1 << 15;
const READ_BYTES: u64 = 8 << 20;
/// An attempt ends early once its first segments predict this multiple of the allowed size.
const ABORT_SIZE_RATIO: f64 = 1.25;

/// The summary to write.
pub struct SummaryJob<'a> {
    pub data_files: &'a DataFiles,
    pub file: &'a FileEntry,
    pub path: &'a Path,
    pub max_bytes: u64,
    pub max_percent: u32,
    pub is_cancelled: &'a (dyn Fn() -> bool + Sync),
}

/// The result of trying one block length.
enum Attempt {
    Written,
    /// The summary would have about this multiple of the allowed size.
    TooLarge(f64),
}

impl SummaryJob<'_> {
    /// Writes the summary with the shortest blocks that fit, or only a trailer if none do.
    pub fn run(&self) -> Result<()> {
        let footer = self.data_files.footer_uncached(self.file)?;
        let mut min_block_ns = 0.0;
        for block_ns in BLOCK_LENGTHS {
            if (block_ns as f64) < min_block_ns {
                continue;
            }
            match SummaryWriter::new(self, &footer, block_ns)?.write()? {
                Attempt::Written => return Ok(()),
                // At best, the size falls in proportion to the number of blocks.
                Attempt::TooLarge(excess) => {
                    min_block_ns = block_ns as f64 * excess / ABORT_SIZE_RATIO
                }
            }
        }
        let trailer = self.trailer(None, 0, &[]);
        let written = trailer.and_then(|trailer| std::fs::write(self.path, trailer.encode()));
        written.map_err(|error| self.write_error(error))
    }

    fn trailer(
        &self,
        block_ns: Option<i64>,
        index_offset: u64,
        index: &[u8],
    ) -> io::Result<Trailer> {
        Ok(Trailer {
            fingerprint: fingerprint(self.file)?,
            index_offset,
            index_checksum: crc32c::crc32c(index),
            block_ns,
            max_percent: self.max_percent,
        })
    }

    fn write_error(&self, error: io::Error) -> StorageError {
        StorageError::io("cannot write summary", self.path, error)
    }
}

/// The blocks of a segment that have rows.
#[derive(Default)]
struct SegmentBlocks {
    /// The position of each block's series in the segment.
    series: Vec<SeriesId>,
    numbers: Vec<i64>,
    rows: Vec<i64>,
}

impl SegmentBlocks {
    /// Assigns the next rows to blocks.
    fn add(&mut self, rows: &Rows, block_ns: i64) -> Vec<BlockRun> {
        let mut runs = Vec::new();
        for (series, Range { mut start, end }) in rows.by_series() {
            while start < end {
                let time = rows.times[start];
                let number = time.div_euclid(block_ns);
                let last = block_last(time, block_ns);
                let count = rows.times[start..end]
                    .partition_point(|time| *time <= last)
                    .max(1);
                if (self.series.last(), self.numbers.last()) != (Some(&series), Some(&number)) {
                    self.series.push(series);
                    self.numbers.push(number);
                    self.rows.push(0);
                }
                let block = self.rows.len() - 1;
                self.rows[block] += count as i64;
                runs.push(BlockRun {
                    block,
                    rows: start..start + count,
                });
                start += count;
            }
        }
        runs
    }
}

/// The last time of the block that contains `time`.
fn block_last(time: i64, block_ns: i64) -> i64 {
    time.saturating_add(block_ns - 1 - time.rem_euclid(block_ns))
}

/// Writes a summary with one block length.
struct SummaryWriter<'a> {
    job: &'a SummaryJob<'a>,
    footer: &'a Footer,
    block_ns: i64,
    /// The most rows that are read at once.
    read_rows: u64,
    out: BufWriter<File>,
    written_bytes: u64,
    compressor: Compressor<'static>,
    series_list: SeriesEncoder,
    index: StoredIndex,
}

impl<'a> SummaryWriter<'a> {
    fn new(job: &'a SummaryJob<'a>, footer: &'a Footer, block_ns: i64) -> Result<Self> {
        let write_error = |error| job.write_error(error);
        Ok(Self {
            job,
            footer,
            block_ns,
            read_rows: (READ_BYTES / footer.sparse_row_bytes().max(1)).clamp(64, READ_ROWS),
            out: BufWriter::new(File::create(job.path).map_err(write_error)?),
            written_bytes: 0,
            compressor: Compressor::new(1).map_err(write_error)?,
            series_list: SeriesEncoder::default(),
            index: StoredIndex {
                fields: vec![FieldInfo::default(); job.file.columns.len()],
                ..StoredIndex::default()
            },
        })
    }

    fn write(mut self) -> Result<Attempt> {
        let SummaryJob {
            data_files,
            file,
            max_bytes,
            ..
        } = *self.job;
        let mut reader = data_files.series_reader(file, self.footer)?;
        let mut segment = Vec::new();
        let mut max_blocks = 0;
        while let Some((key, span)) = reader.current() {
            segment.push((key.to_vec(), span));
            let [first, last] =
                [span.min_time, span.max_time].map(|time| time.div_euclid(self.block_ns));
            max_blocks += span.rows.min(last.abs_diff(first) + 1);
            reader
                .advance()
                .ok_or_else(|| data_files.corrupt_series_error(file))?;
            if max_blocks >= SEGMENT_BLOCKS || reader.current().is_none() {
                self.write_segment(
                    std::mem::take(&mut segment),
                    std::mem::take(&mut max_blocks),
                )?;
                let progress = (span.first_row + span.rows) as f64 / file.rows as f64;
                let excess = self.written_bytes as f64 / progress / max_bytes as f64;
                if excess > ABORT_SIZE_RATIO {
                    return Ok(Attempt::TooLarge(excess));
                }
            }
        }
        let job = self.job;
        let bytes = self.finish().map_err(|error| job.write_error(error))?;
        // The index does not shrink with longer blocks, so its size predicts nothing.
        Ok(if bytes <= max_bytes {
            Attempt::Written
        } else {
            Attempt::TooLarge(1.0)
        })
    }

    /// Writes the index and the trailer, and returns the size of the summary.
    fn finish(mut self) -> io::Result<u64> {
        self.index.series = self.series_list.finish()?;
        let index = self.index.encode()?;
        let trailer = self
            .job
            .trailer(Some(self.block_ns), self.written_bytes, &index)?;
        self.out.write_all(&index)?;
        self.out.write_all(&trailer.encode())?;
        self.out.flush()?;
        Ok(self.written_bytes + (index.len() + Trailer::BYTES) as u64)
    }

    /// Writes the chunks of some series, which have at most `max_blocks` blocks.
    fn write_segment(&mut self, series: Vec<(Vec<u8>, SeriesSpan)>, max_blocks: u64) -> Result<()> {
        let reads = split_reads(series.iter().map(|(_, span)| *span), self.read_rows);
        let columns = &self.job.file.columns;
        let fields_per_pass = (MAX_OPEN_BLOCKS / max_blocks.max(1)).max(1) as usize;
        let mut series = Some(series);
        for first in (0..columns.len()).step_by(fields_per_pass) {
            let fields = first..columns.len().min(first + fields_per_pass);
            let (blocks, statistics) = self.read_fields(&reads, fields.clone())?;
            // Every pass finds the same blocks.
            if let Some(series) = series.take() {
                self.write_blocks(series, blocks)?;
            }
            for (field, statistics) in fields.zip(statistics) {
                let info = &mut self.index.fields[field];
                for column in
                    into_columns(statistics, info, columns[field].field_type, self.block_ns)
                {
                    self.write_chunk(&column)?;
                }
            }
        }
        Ok(())
    }

    /// Computes the statistics of some fields in all blocks of a segment.
    fn read_fields(
        &mut self,
        reads: &[Vec<RowRange>],
        fields: Range<usize>,
    ) -> Result<(SegmentBlocks, Vec<Vec<BlockStatistics>>)> {
        let SummaryJob {
            data_files,
            file,
            is_cancelled,
            ..
        } = *self.job;
        let project = |field: usize| (field as ColumnId, file.columns[field].physical.clone());
        let projection: Vec<_> = fields.clone().map(project).collect();
        let mut blocks = SegmentBlocks::default();
        let mut statistics = vec![Vec::new(); fields.len()];
        for ranges in reads {
            if is_cancelled() {
                return Err(StorageError::Stopped("the summary was cancelled".into()));
            }
            let rows = data_files.read(
                file,
                self.footer,
                &projection,
                ranges,
                TimeSpan::ALL,
                ReadMode::UncachedValues,
            )?;
            let runs = blocks.add(&rows, self.block_ns);
            for (field, statistics) in fields.clone().zip(&mut statistics) {
                long_work::yield_if_due();
                statistics.resize(blocks.rows.len(), BlockStatistics::default());
                if let Some(column) = rows.column(field as ColumnId) {
                    let info = &mut self.index.fields[field];
                    add_values(statistics, info, &column.values, &rows.times, &runs);
                }
            }
        }
        Ok((blocks, statistics))
    }

    /// Adds a segment's series to the index, and writes the numbers and row counts of their blocks.
    fn write_blocks(
        &mut self,
        series: Vec<(Vec<u8>, SeriesSpan)>,
        blocks: SegmentBlocks,
    ) -> Result<()> {
        let mut first = 0;
        let mut series_count = 0;
        for positions in blocks.series.chunk_by(|a, b| a == b) {
            let range = SeriesRange {
                key: series[positions[0] as usize].0.clone(),
                first_row: first as u64,
                rows: positions.len() as u64,
                min_time: blocks.numbers[first],
                max_time: blocks.numbers[first + positions.len() - 1],
            };
            self.series_list
                .push(&range)
                .map_err(|error| self.job.write_error(error))?;
            first += positions.len();
            series_count += 1;
        }
        self.index.segments.push(series_count);
        for numbers in [blocks.numbers, blocks.rows] {
            self.write_chunk(&StatisticColumn {
                numbers,
                decimals: None,
            })?;
        }
        Ok(())
    }

    fn write_chunk(&mut self, column: &StatisticColumn) -> Result<()> {
        let mut bytes = Vec::new();
        if !column.numbers.is_empty() {
            chunk::encode(&column.numbers, &mut self.compressor, &mut bytes)
                .and_then(|()| self.out.write_all(&bytes))
                .map_err(|error| self.job.write_error(error))?;
        }
        self.written_bytes += bytes.len() as u64;
        let decimals = column.decimals.map(chunk::Decimals::count);
        self.index
            .chunks
            .push((bytes.len() as u32, crc32c::crc32c(&bytes), decimals));
        Ok(())
    }
}

/// Divides the rows of a segment into reads of at most `max_rows` rows. A series is labelled with its position.
fn split_reads(spans: impl Iterator<Item = SeriesSpan>, max_rows: u64) -> Vec<Vec<RowRange>> {
    let mut reads = Vec::<Vec<RowRange>>::new();
    let mut read_rows = 0;
    for (series, span) in (0..).zip(spans) {
        for offset in (0..span.rows).step_by(max_rows as usize) {
            let range = RowRange {
                series,
                first_row: span.first_row + offset,
                rows: max_rows.min(span.rows - offset),
                times: None,
            };
            read_rows += range.rows;
            match reads.last_mut() {
                Some(read) if read_rows <= max_rows => read.push(range),
                _ => {
                    reads.push(vec![range]);
                    read_rows = range.rows;
                }
            }
        }
    }
    reads
}
