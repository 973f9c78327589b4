//! Reads the blocks of a summary as arrays that aggregates can treat like rows.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::Float64Type;
use arrow_array::{ArrayRef, BooleanArray, Float64Array, Int64Array, StringArray, UInt64Array};
use arrow_buffer::{BooleanBuffer, NullBuffer, ScalarBuffer};
use points::{FieldType, TimeSpan};

use crate::files::FileHandle;
use crate::read::view::ReadView;
use crate::rows::push_range;
use crate::series::SeriesId;
use crate::series::tag_index::SeriesSet;
use crate::summary::{BlockColumn, ChunkReader, FieldStatistic, Statistic, SummaryIndex};

/// A file whose summary answers a part of an aggregate.
pub(super) struct SummarizedFile {
    pub file: Arc<FileHandle>,
    pub index: Arc<SummaryIndex>,
    /// The times of the blocks to use, sorted and disjoint.
    pub times: Vec<TimeSpan>,
    /// What to read for each call; `None` if the file has no value for its field.
    pub calls: Vec<Option<ResolvedCall>>,
    /// Whether other sources may have rows in the file's time.
    pub is_overlapped: bool,
}

/// A call whose field has been found in a summary.
#[derive(Clone, Copy)]
pub(super) struct ResolvedCall {
    /// The position of the field in the summary.
    pub field: usize,
    pub statistic: Statistic,
    pub field_type: FieldType,
    pub with_time: bool,
}

/// The selected series of one segment of a summary.
pub struct SummaryPart {
    source: Arc<SummarizedFile>,
    segment: usize,
    /// Each series with its position in the summary's list.
    series: Vec<(SeriesId, usize)>,
    /// The approximate number of blocks.
    pub blocks: u64,
}

/// The blocks of a part, grouped by series and ascending in time.
pub struct SummaryBlocks {
    /// The positions of each series' blocks.
    pub series: Vec<(SeriesId, Range<usize>)>,
    /// A time in each block that is not after its first row. It lies in the same bucket as all its rows.
    pub starts: Vec<i64>,
    /// The number of rows that the blocks stand for.
    pub rows: u64,
    /// The values for each call; `None` if its field has none in this part.
    pub calls: Vec<Option<BlockValues>>,
}

/// One statistic of one field, for each block.
pub struct BlockValues {
    /// Null for blocks without a value.
    pub values: ArrayRef,
    /// The number of values in each block.
    pub counts: ScalarBuffer<i64>,
    /// The time of each selected value. `None` if the starts of the blocks select the same values.
    pub times: Option<Vec<i64>>,
}

impl ReadView {
    /// Appends one part for each segment that has selected series in the summarized times.
    pub(super) fn add_summary_parts(
        &self,
        source: Arc<SummarizedFile>,
        parts: &mut Vec<SummaryPart>,
    ) {
        let index = &source.index;
        let first_part = parts.len();
        let Some(times) = source.times.iter().copied().reduce(TimeSpan::hull) else {
            return;
        };
        let numbers = block_numbers(times, index.block_ns);
        let mut segment = 0;
        let mut add_series = |position: usize, id: SeriesId| {
            let span = index.series.span(position);
            let needed = numbers.intersect(TimeSpan::new(span.min_time, span.max_time));
            if needed.is_empty() {
                return;
            }
            while !index.segments[segment].series.contains(&position) {
                segment += 1;
            }
            let blocks = span.rows.min(needed.last.abs_diff(needed.first) + 1);
            match parts[first_part..].last_mut() {
                Some(part) if part.segment == segment => {
                    part.series.push((id, position));
                    part.blocks += blocks;
                }
                _ => parts.push(SummaryPart {
                    source: source.clone(),
                    segment,
                    series: vec![(id, position)],
                    blocks,
                }),
            }
        };
        self.with_own_series(|series| {
            index.series.visit(
                &index.series_text,
                series,
                self.selection(),
                &mut add_series,
            );
        });
    }

    /// The rows that a part stands for. They need no merge.
    pub fn summarized_rows(&self, part: &SummaryPart) -> impl Iterator<Item = ReadView> {
        let SummarizedFile { file, times, .. } = &*part.source;
        let series: SeriesSet = part.series.iter().map(|(id, _)| *id).collect();
        times.iter().map(move |time| {
            let mut view = self.restricted_to_sources(*time, [file], &[]);
            view.select(series.clone());
            view
        })
    }

    /// Reads a part for the calls with which it was planned. Returns `None` if the summary turns out to be unreadable;
    /// the caller must then read [its rows](ReadView::summarized_rows).
    #[must_use]
    pub fn read_summary_part(&self, part: &SummaryPart) -> Option<SummaryBlocks> {
        let SummarizedFile { file, index, .. } = &*part.source;
        let reader = PartReader {
            part,
            chunks: ChunkReader::new(&self.summaries, file, index),
            ranges: Vec::new(),
            block_numbers: Vec::new(),
        };
        let blocks = reader.read();
        blocks
            .inspect_err(|error| self.summaries.discard(file, error))
            .ok()
    }
}

/// The numbers of the first and the last block that overlap a span.
fn block_numbers(span: TimeSpan, block_ns: i64) -> TimeSpan {
    TimeSpan::new(
        span.first.div_euclid(block_ns),
        span.last.div_euclid(block_ns),
    )
}

struct PartReader<'a> {
    part: &'a SummaryPart,
    chunks: ChunkReader<'a>,
    /// The positions of the selected blocks in the segment.
    ranges: Vec<Range<usize>>,
    /// The numbers of the selected blocks.
    block_numbers: Vec<i64>,
}

impl PartReader<'_> {
    fn read(mut self) -> io::Result<SummaryBlocks> {
        let SummarizedFile {
            file, index, calls, ..
        } = &*self.part.source;
        let series = self.select_blocks()?;
        let rows: ScalarBuffer<i64> = self.read_column(BlockColumn::Rows)?.into();

        let mut values = Vec::with_capacity(calls.len());
        for call in calls {
            let counts =
                |call: &ResolvedCall| BlockColumn::Field(call.field, FieldStatistic::Count);
            values.push(
                match call.filter(|call| index.chunk(self.part.segment, counts(call)).is_some()) {
                    Some(call) if index.fields[call.field].value_count == file.rows => {
                        Some(self.read_values(call, rows.clone(), None)?)
                    }
                    Some(call) => {
                        let counts = self.read_column(counts(&call))?;
                        let has_values =
                            BooleanBuffer::collect_bool(counts.len(), |block| counts[block] > 0);
                        Some(self.read_values(
                            call,
                            counts.into(),
                            Some(NullBuffer::new(has_values)),
                        )?)
                    }
                    None => None,
                },
            );
        }

        let mut starts = self.block_numbers;
        let first_block = file.min_time.div_euclid(index.block_ns);
        for start in &mut starts {
            *start = if *start == first_block {
                file.min_time
            } else {
                *start * index.block_ns
            };
        }

        Ok(SummaryBlocks {
            series,
            starts,
            rows: rows.iter().sum::<i64>().cast_unsigned(),
            calls: values,
        })
    }

    /// Finds the blocks in the summarized times, and returns the positions of each series among them.
    fn select_blocks(&mut self) -> io::Result<Vec<(SeriesId, Range<usize>)>> {
        let SummarizedFile { index, times, .. } = &*self.part.source;
        let segment = &index.segments[self.part.segment];
        let mut selected = Vec::with_capacity(self.part.series.len());
        let mut numbers = Vec::new();
        self.block_numbers.reserve(self.part.blocks as usize);
        for (id, position) in &self.part.series {
            let span = index.series.span(*position);
            let offset = (span.first_row - segment.blocks.start) as usize;
            numbers.clear();
            if span.max_time.abs_diff(span.min_time) + 1 == span.rows {
                numbers.extend(span.min_time..span.max_time + 1);
            } else {
                let blocks = offset..offset + span.rows as usize;
                self.append_blocks(BlockColumn::Number, &[blocks], &mut numbers)?;
            }
            let first = self.block_numbers.len();
            for needed in times
                .iter()
                .map(|span| block_numbers(*span, index.block_ns))
            {
                let from = numbers.partition_point(|number| *number < needed.first);
                let to = numbers.partition_point(|number| *number <= needed.last);
                push_range(&mut self.ranges, offset + from..offset + to);
                self.block_numbers.extend_from_slice(&numbers[from..to]);
            }
            selected.push((*id, first..self.block_numbers.len()));
        }
        Ok(selected)
    }

    fn append_blocks(
        &mut self,
        column: BlockColumn,
        ranges: &[Range<usize>],
        out: &mut Vec<i64>,
    ) -> io::Result<()> {
        let index = &self.part.source.index;
        let segment = self.part.segment;
        let blocks = &index.segments[segment].blocks;
        let location = index.chunk(segment, column);
        let location = location.ok_or_else(|| io::Error::other("a chunk is missing"))?;
        let chunk = self
            .chunks
            .read(location, (blocks.end - blocks.start) as usize)?;
        ranges
            .iter()
            .for_each(|range| chunk.append(range.clone(), out));
        Ok(())
    }

    /// One number for each selected block.
    fn read_column(&mut self, column: BlockColumn) -> io::Result<Vec<i64>> {
        let mut numbers = Vec::with_capacity(self.block_numbers.len());
        let ranges = std::mem::take(&mut self.ranges);
        self.append_blocks(column, &ranges, &mut numbers)?;
        self.ranges = ranges;
        Ok(numbers)
    }

    fn read_values(
        &mut self,
        call: ResolvedCall,
        counts: ScalarBuffer<i64>,
        nulls: Option<NullBuffer>,
    ) -> io::Result<BlockValues> {
        let field = call.field;
        if call.statistic == Statistic::Count {
            return Ok(BlockValues {
                values: Arc::new(Int64Array::new(counts.clone(), nulls)),
                counts,
                times: None,
            });
        }

        let values = self.read_array(field, call.statistic.into(), call.field_type, nulls)?;
        let needs_time = || call.with_time || self.may_tie_with_negative_zero(field, &values);
        let time = match call.statistic {
            Statistic::Count | Statistic::Sum | Statistic::ExactSum => None,
            Statistic::Min => needs_time().then_some(FieldStatistic::MinTime),
            Statistic::Max => needs_time().then_some(FieldStatistic::MaxTime),
            Statistic::First => Some(FieldStatistic::FirstTime),
            Statistic::Last => Some(FieldStatistic::LastTime),
        };
        Ok(BlockValues {
            values,
            counts,
            times: time.map(|time| self.read_times(field, time)).transpose()?,
        })
    }

    /// The two zeros are equal but print differently, so it shows which of them came first.
    fn may_tie_with_negative_zero(&self, field: usize, values: &ArrayRef) -> bool {
        let source = &self.part.source;
        let floats = values.as_primitive_opt::<Float64Type>();
        source.index.fields[field].has_negative_zero
            || source.is_overlapped && floats.is_some_and(|floats| floats.values().contains(&0.0))
    }

    fn read_array(
        &mut self,
        field: usize,
        statistic: FieldStatistic,
        field_type: FieldType,
        nulls: Option<NullBuffer>,
    ) -> io::Result<ArrayRef> {
        let index = &self.part.source.index;
        let column = BlockColumn::Field(field, statistic);
        let numbers = self.read_column(column)?;
        let decimals = index
            .chunk(self.part.segment, column)
            .and_then(|chunk| chunk.decimals);

        let reinterpret = |numbers: Vec<i64>| ScalarBuffer::from(numbers).into_inner();
        Ok(match (field_type, decimals) {
            (FieldType::Float, Some(decimals)) => {
                let values: Vec<f64> = numbers
                    .into_iter()
                    .map(|number| decimals.unscale(number))
                    .collect();
                Arc::new(Float64Array::new(values.into(), nulls))
            }
            (FieldType::Float, None) => {
                Arc::new(Float64Array::new(reinterpret(numbers).into(), nulls))
            }
            (FieldType::Integer, _) => Arc::new(Int64Array::new(numbers.into(), nulls)),
            (FieldType::Unsigned, _) => {
                Arc::new(UInt64Array::new(reinterpret(numbers).into(), nulls))
            }
            (FieldType::Boolean, _) => {
                let values =
                    BooleanBuffer::collect_bool(numbers.len(), |block| numbers[block] != 0);
                Arc::new(BooleanArray::new(values, nulls))
            }
            (FieldType::String, _) => {
                let strings = &index.fields[field].strings;
                let text = |(block, number): (usize, &i64)| {
                    let has_value = nulls.as_ref().is_none_or(|nulls| nulls.is_valid(block));
                    if !has_value {
                        return None;
                    }
                    strings.get(*number as usize)
                };
                Arc::new(
                    numbers
                        .iter()
                        .enumerate()
                        .map(text)
                        .collect::<StringArray>(),
                )
            }
        })
    }

    fn read_times(&mut self, field: usize, statistic: FieldStatistic) -> io::Result<Vec<i64>> {
        let block_ns = self.part.source.index.block_ns;
        let mut times = self.read_column(BlockColumn::Field(field, FieldStatistic::FirstTime))?;
        for (time, number) in times.iter_mut().zip(&self.block_numbers) {
            // The earliest block starts before the range of an `i64`, but its rows do not.
            *time = time.wrapping_add(number.wrapping_mul(block_ns));
        }
        if statistic != FieldStatistic::FirstTime {
            let offsets = self.read_column(BlockColumn::Field(field, statistic))?;
            for (time, offset) in times.iter_mut().zip(offsets) {
                *time = time.wrapping_add(offset);
            }
        }
        Ok(times)
    }
}
