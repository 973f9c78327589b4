//! Reads files back with both this crate and the Parquet library, regardless of which of the two wrote the pages.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use arrow_array::{ArrayRef, BooleanArray, Float64Array, Int64Array, StringArray, UInt64Array};
use arrow_select::concat::concat_batches;
use parquet::arrow::ArrowWriter;
use parquet::arrow::arrow_reader::ParquetRecordBatchReaderBuilder;
use parquet::basic::Encoding;
use parquet::file::metadata::KeyValue;
use parquet::file::properties::{EnabledStatistics, WriterProperties, WriterVersion};
use parquet::schema::types::ColumnPath;
use points::{FieldType, TagSet, TimeSpan};
use proptest::prelude::*;
use test_support::random::SeededRng;

use super::access::DataFiles;
use super::compressors::compression;
use super::encoding::Effort;
use super::read::select_rows;
use super::writer::{FieldColumn, FileContents, FileSpec, tag_columns};
use crate::catalog::file::FileEntry;
use crate::catalog::record::ColumnDef;
use crate::clock::Version;
use crate::error::StorageError;
use crate::faults::NoFaults;
use crate::files::{LocalStore, PendingBytes, RemoteStore};
use crate::parquet::read::ReadMode;
use crate::rows::values::ColumnValues;
use crate::rows::{Column, Rows, Versions};
use crate::series::tag_index::SeriesSet;
use crate::series::{SeriesId, SeriesIndex, encode_key};

/// The properties of a test's values.
#[derive(Debug, Clone, Copy)]
struct DataShape {
    seed: u64,
    /// How many out of a thousand values are null, on average.
    nulls: u64,
    keep_versions: bool,
}

const TYPES: [FieldType; 7] = [
    FieldType::Integer,
    FieldType::Unsigned,
    FieldType::Float,
    FieldType::Float,
    FieldType::String,
    FieldType::Boolean,
    FieldType::Float,
];

fn columns() -> Vec<ColumnDef> {
    let column = |(index, field_type): (usize, &FieldType)| ColumnDef {
        name: format!("f{index}"),
        field_type: *field_type,
        physical: format!("f{index}"),
    };
    TYPES.iter().enumerate().map(column).collect()
}

/// Generates the values of a column. Depending on `column`, they are a random walk, counters, floats with few decimals,
/// full-precision floats, strings, booleans, or noise with two decimals.
fn values(column: usize, rows: usize, shape: DataShape, rng: &mut SeededRng) -> ArrayRef {
    let mut value = 50_i64;
    let mut next = |rng: &mut SeededRng| {
        value = value.wrapping_add(rng.below_u64(7) as i64 - 3);
        if rng.below_u64(500) == 0 {
            value = rng.below_u64(u64::MAX) as i64;
        }
        (rng.below_u64(1_000) >= shape.nulls).then_some(value)
    };
    let walk: Vec<Option<i64>> = (0..rows).map(|_| next(rng)).collect();
    let walk = walk.into_iter();
    match column {
        0 => Arc::new(walk.collect::<Int64Array>()),
        1 => Arc::new(walk.map(|v| v.map(|v| v as u64)).collect::<UInt64Array>()),
        2 => Arc::new(
            walk.map(|v| v.map(|v| (v % 1_000) as f64 / 100.0))
                .collect::<Float64Array>(),
        ),
        3 => Arc::new(
            walk.map(|v| {
                v.map(|v| (v.unsigned_abs() as f64).sqrt() + rng.below_u64(1 << 30) as f64)
            })
            .collect::<Float64Array>(),
        ),
        4 => Arc::new(
            walk.map(|v| v.map(|v| format!("text {}", v % 50)))
                .collect::<StringArray>(),
        ),
        5 => Arc::new(
            walk.map(|v| v.map(|v| v % 3 == 0))
                .collect::<BooleanArray>(),
        ),
        _ => Arc::new(
            walk.map(|v| v.map(|_| rng.below_u64(10_001) as f64 / 100.0))
                .collect::<Float64Array>(),
        ),
    }
}

/// Makes a column with few values sparse, as a merge does.
fn with_layout(values: ArrayRef) -> ColumnValues {
    let dense = ColumnValues::from(values);
    ColumnValues::from_present(
        dense.present_values(),
        dense.present_rows().into(),
        dense.len(),
    )
}

fn generate_rows(lengths: &[usize], shape: DataShape, index: &mut SeriesIndex) -> Rows {
    let mut rng = SeededRng::new(shape.seed);
    let (mut series, mut times) = (Vec::new(), Vec::new());
    for (host, length) in lengths.iter().enumerate() {
        let tags = TagSet(vec![("host".into(), format!("{host:05}"))]);
        let (id, _) = index.insert(&encode_key(&tags));
        series.extend(std::iter::repeat_n(id, *length));
        let start = rng.below_u64(1_000) as i64;
        let uneven = rng.below_u64(2) as i64;
        times.extend((0..*length as i64).map(|row| start + row * 10 + uneven * (row * row % 7)));
    }
    let rows = times.len();
    let columns = (0..TYPES.len()).map(|column| Column {
        id: column as u32,
        values: with_layout(values(column, rows, shape, &mut rng)),
        value_versions: None,
    });
    let columns: Vec<Column> = columns.collect();
    let version = |rng: &mut SeededRng| Version(1_000 + rng.below_u64(50));
    let versions = if shape.keep_versions {
        Versions::PerRow((0..rows).map(|_| version(&mut rng)).collect())
    } else {
        Versions::Uniform(Version(7))
    };
    Rows {
        series,
        times,
        versions,
        columns,
    }
}

/// Rewrites a file as earlier builds did, when the Parquet library wrote all pages.
fn write_legacy_file(path: &Path, source: &Path) {
    let builder =
        ParquetRecordBatchReaderBuilder::try_new(std::fs::File::open(source).unwrap()).unwrap();
    let metadata = builder.metadata().file_metadata().key_value_metadata();
    let mut metadata: Vec<KeyValue> = metadata.unwrap().clone();
    metadata.retain(|pair| pair.key.starts_with("hyperbytedb."));
    let batches: Vec<_> = builder.build().unwrap().map(Result::unwrap).collect();
    let batch = concat_batches(&batches[0].schema(), &batches).unwrap();
    let plain = [
        ("time", Encoding::DELTA_BINARY_PACKED),
        ("f0", Encoding::DELTA_BINARY_PACKED),
        ("f3", Encoding::BYTE_STREAM_SPLIT),
    ];
    let mut builder = WriterProperties::builder()
        .set_writer_version(WriterVersion::PARQUET_2_0)
        .set_compression(compression())
        .set_max_row_group_row_count(Some(10_000))
        .set_data_page_row_count_limit(512)
        .set_write_batch_size(512)
        .set_dictionary_page_size_limit(300)
        .set_statistics_enabled(EnabledStatistics::Page);
    for (name, encoding) in plain {
        let path = ColumnPath::from(name);
        builder = builder
            .set_column_dictionary_enabled(path.clone(), false)
            .set_column_encoding(path, encoding);
    }
    let file = std::fs::File::create(path).unwrap();
    let mut writer = ArrowWriter::try_new(file, batch.schema(), Some(builder.build())).unwrap();
    writer.write(&batch).unwrap();
    for pair in metadata {
        writer.append_key_value_metadata(pair);
    }
    writer.close().unwrap();
}

/// Checks that the Parquet library reads the written rows.
fn check_library_reader(path: &Path, rows: &Rows) {
    let file = std::fs::File::open(path).unwrap();
    let reader = ParquetRecordBatchReaderBuilder::try_new(file).unwrap();
    let batches: Vec<_> = reader.build().unwrap().map(Result::unwrap).collect();
    let batch = concat_batches(&batches[0].schema(), &batches).unwrap();
    for column in &rows.columns {
        let actual = batch.column_by_name(&format!("f{}", column.id)).unwrap();
        assert_eq!(actual, &column.values.to_array());
    }
}

/// Checks that this crate's reader returns the written rows for random selections of series and time ranges.
fn check_native_reader(
    data_files: &DataFiles,
    entry: &FileEntry,
    rows: &Rows,
    index: &SeriesIndex,
    rng: &mut SeededRng,
) {
    let footer = data_files.footer(entry).unwrap();
    let projection: Vec<(u32, String)> = (0..TYPES.len())
        .map(|column| (column as u32, format!("f{column}")))
        .collect();
    let last = rows.times.iter().max().copied().unwrap_or(0);
    for round in 0..6 {
        let mut bounds = [(); 2].map(|()| rng.below_u64(last as u64 + 20) as i64);
        bounds.sort_unstable();
        let time = if round == 0 {
            TimeSpan::ALL
        } else {
            TimeSpan::new(bounds[0], bounds[1])
        };
        let selection: SeriesSet = index.ids().filter(|_| rng.below_u64(3) > 0).collect();
        let selection = (round % 2 == 1).then_some(selection);
        let ranges = select_rows(
            &footer,
            time,
            &index.at(&index.moment()),
            selection.as_ref(),
        );
        let actual = data_files
            .read(
                entry,
                &footer,
                &projection,
                &ranges,
                time,
                ReadMode::Uncached,
            )
            .unwrap();
        // Read twice, so that at least the second read is served from the cache.
        for _ in 0..2 {
            let values = data_files
                .read(
                    entry,
                    &footer,
                    &projection,
                    &ranges,
                    time,
                    ReadMode::ValuesOnly,
                )
                .unwrap();
            assert_eq!(values.times, actual.times);
            for (cached, uncached) in values.columns.iter().zip(&actual.columns) {
                assert_eq!(&cached.values.to_array(), &uncached.values.to_array());
            }
        }
        let indices: Vec<u32> = (0..rows.len() as u32)
            .filter(|row| {
                let (series, row_time) = (rows.series[*row as usize], rows.times[*row as usize]);
                time.first <= row_time
                    && row_time <= time.last
                    && selection.as_ref().is_none_or(|set| set.contains(series))
            })
            .collect();
        let expected = rows.take(&indices, None).unwrap();
        assert_eq!(actual.series, expected.series);
        assert_eq!(actual.times, expected.times);
        for row in 0..actual.len() {
            assert_eq!(actual.version(row), expected.version(row));
        }
        for column in &actual.columns {
            match expected.column(column.id) {
                Some(expected) => {
                    assert_eq!(&column.values.to_array(), &expected.values.to_array())
                }
                None => assert_eq!(column.values.null_count(), column.values.len()),
            }
        }
        assert!(actual.is_empty() || actual.columns.len() == TYPES.len());
    }
}

fn data_files(directory: &Path) -> DataFiles {
    let store = LocalStore::open(directory, Arc::new(NoFaults)).unwrap();
    DataFiles::new(store, 1 << 20, 1 << 20)
}

/// Returns the number of rows in each row group.
fn check_round_trip(lengths: &[usize], shape: DataShape, effort: Effort) -> Vec<i64> {
    let directory = tempfile::tempdir().unwrap();
    let data = data_files(directory.path());
    let mut index = SeriesIndex::default();
    let rows = generate_rows(lengths, shape, &mut index);
    let field = |(id, definition)| FieldColumn {
        id,
        definition,
        value_versions: shape.keep_versions,
    };
    let spec = FileSpec {
        id: 1,
        path: "m/1.parquet".into(),
        fields: (0..).zip(columns()).map(field).collect(),
        tags: tag_columns(["host".to_string()].into(), &columns()),
        keep_versions: shape.keep_versions,
        group_rows: 20_000,
        // Small enough that most groups are spilled to a scratch file.
        group_bytes: rows.bytes() / 2,
        effort,
        clean_seq: 0,
        partition_ns: None,
        origin: None,
    };

    let mut writer = data.writer(spec).unwrap();
    for start in (0..rows.len()).step_by(3_000) {
        let range = start..rows.len().min(start + 3_000);
        let batch = rows
            .take_ranges(std::slice::from_ref(&range), None)
            .unwrap();
        writer.push(&batch, &|id| index.key(id).to_vec()).unwrap();
    }
    let entry = writer.finish().unwrap();

    let path = data.local_path(&entry);
    let mut rng = SeededRng::new(shape.seed ^ 1);
    check_library_reader(&path, &rows);
    check_native_reader(&data, &entry, &rows, &index, &mut rng);
    let legacy_entry = FileEntry {
        path: "before.parquet".into(),
        crc32c: Vec::new(),
        ..entry
    };
    write_legacy_file(&data.local_path(&legacy_entry), &path);
    check_native_reader(&data, &legacy_entry, &rows, &index, &mut rng);

    let file = std::fs::File::open(path).unwrap();
    let reader = ParquetRecordBatchReaderBuilder::try_new(file).unwrap();
    let groups = reader.metadata().row_groups().iter();
    groups.map(|group| group.num_rows()).collect()
}

#[test]
fn row_group_of_many_series_ends_between_two_of_them() {
    let shape = DataShape {
        seed: 1,
        nulls: 900,
        keep_versions: false,
    };

    let few_series = check_round_trip(&[180; 100], shape, Effort::Quick);
    let many_series = check_round_trip(&[2; 9_000], shape, Effort::Quick);

    assert_eq!(few_series, [18_000]);
    assert!(
        matches!(many_series[..], [first, _] if first % 2 == 0),
        "{many_series:?}"
    );
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 32, ..ProptestConfig::default() })]
    #[test]
    fn written_rows_round_trip(
        lengths in prop::collection::vec(prop_oneof![1..200_usize, 1..9_000_usize], 1..8),
        seed in any::<u64>(),
        nulls in prop_oneof![Just(0_u64), 0..=1_000_u64, 900..=1_000_u64],
        effort in prop::sample::select(vec![Effort::Quick, Effort::Thorough]),
        keep_versions in any::<bool>(),
    ) {
        check_round_trip(&lengths, DataShape { seed, nulls, keep_versions }, effort);
    }

    /// Reading an arbitrarily corrupted file returns rows or an error, even if it has no checksums.
    #[test]
    fn reading_corrupt_file_never_panics(
        seed in any::<u64>(), fraction in 0.0..1.0_f64, byte in any::<u8>(), remove_bytes in any::<bool>(),
    ) {
        let directory = tempfile::tempdir().unwrap();
        let data = data_files(directory.path());
        let mut index = SeriesIndex::default();
        let shape = DataShape { seed, nulls: 200, keep_versions: false };
        let rows = generate_rows(&[300, 20], shape, &mut index);
        let columns = columns();
        let series_key = |id: SeriesId| index.key(id).to_vec();
        let contents = FileContents {
            id: 1,
            path: "m/1.parquet".into(),
            rows: &rows,
            columns: &columns,
            series_key: &series_key,
            keep_versions: false,
            effort: Effort::Quick,
            clean_seq: 0,
            partition_ns: None,
            origin: None,
        };
        let entry = FileEntry { crc32c: Vec::new(), ..data.write(&contents).unwrap() };
        let path = data.local_path(&entry);
        let mut bytes = std::fs::read(&path).unwrap();
        let offset = (fraction * bytes.len() as f64) as usize;
        if remove_bytes {
            bytes.drain(offset..bytes.len().min(offset + 1 + usize::from(byte)));
        } else {
            bytes[offset] = byte;
        }
        std::fs::write(&path, bytes).unwrap();
        let projection: Vec<(u32, String)> = (0..6).map(|column| (column, format!("f{column}"))).collect();
        if let Ok(footer) = data.footer(&entry) {
            let time = TimeSpan::ALL;
            let ranges = select_rows(&footer, time, &index.at(&index.moment()), None);
            for mode in [ReadMode::Uncached, ReadMode::ValuesOnly] {
                let _ = data.read(&entry, &footer, &projection, &ranges, time, mode);
            }
        }
    }
}

/// A bucket that fails one of the requests.
struct FlakyRemote {
    file: Vec<u8>,
    requests_until_failure: AtomicUsize,
}

impl RemoteStore for FlakyRemote {
    fn request_range(&self, _path: &str, offset: u64, length: u64) -> PendingBytes {
        if self.requests_until_failure.fetch_sub(1, Ordering::Relaxed) == 0 {
            return Box::new(|| Err(io::Error::other("the stream ended")));
        }
        let bytes = self.file[offset as usize..][..length as usize].to_vec();
        Box::new(|| Ok(bytes))
    }
}

/// A failed request must be reported as an I/O error. Reporting it as corruption would get the file quarantined.
#[test]
fn failed_remote_read_is_not_corruption() {
    let mut succeeded = false;
    for failing_request in 0.. {
        let directory = tempfile::tempdir().unwrap();
        let data = data_files(directory.path());
        let mut index = SeriesIndex::default();
        let shape = DataShape {
            seed: 1,
            nulls: 100,
            keep_versions: false,
        };
        let rows = generate_rows(&[200_000], shape, &mut index);
        let series_key = |id: SeriesId| index.key(id).to_vec();
        let contents = FileContents {
            id: 1,
            path: "m/1.parquet".into(),
            rows: &rows,
            columns: &columns(),
            series_key: &series_key,
            keep_versions: false,
            effort: Effort::Quick,
            clean_seq: 0,
            partition_ns: None,
            origin: None,
        };
        let entry = data.write(&contents).unwrap();
        let remote = FlakyRemote {
            file: std::fs::read(data.local_path(&entry)).unwrap(),
            requests_until_failure: AtomicUsize::new(failing_request),
        };
        let data = data.with_remote(Some(Arc::new(remote)), Default::default());
        let evicted = data.store().evicted_files().unwrap();
        data.set_evicted(evicted).unwrap();
        assert!(data.cache().evict(&entry.path).unwrap());
        let result = data.footer(&entry).and_then(|footer| {
            let time = TimeSpan::ALL;
            let ranges = select_rows(&footer, time, &index.at(&index.moment()), None);
            // The library reads the last of these columns.
            let projection = [(3, "f3".to_string()), (4, "f4".to_string())];
            data.read(
                &entry,
                &footer,
                &projection,
                &ranges,
                time,
                ReadMode::Uncached,
            )
        });
        match result {
            Err(error) => assert!(
                matches!(error, StorageError::Io { .. }),
                "{failing_request}: {error}"
            ),
            Ok(_) => {
                assert!(failing_request > 1, "the file is too small");
                succeeded = true;
                break;
            }
        }
    }
    assert!(succeeded);
}
