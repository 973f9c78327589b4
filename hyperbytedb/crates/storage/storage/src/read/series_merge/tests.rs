//! Tests that a streaming merge writes the same rows to a file as merging all rows at once does.

use std::collections::BTreeMap;
use std::path::Path;

use arrow_array::{ArrayRef, Float64Array, Int64Array, StringArray};
use points::{FieldType, TagSet};
use proptest::prelude::*;
use test_support::random::SeededRng;

use super::*;
use crate::catalog::record::{MeasurementScope, SeriesPredicate, Tombstone};
use crate::clock::Version;
use crate::faults::NoFaults;
use crate::files::LocalStore;
use crate::parquet::encoding::Effort;
use crate::parquet::read::ReadMode;
use crate::parquet::writer::{FieldColumn, FileContents, FileSpec, tag_columns};
use crate::rows::hidden::{Hidden, TombstoneFilter};
use crate::rows::{Column, Versions};
use crate::series::{SeriesIndex, encode_key};

const HOSTS: usize = 9;

fn host(index: usize) -> TagSet {
    TagSet(vec![("host".into(), format!("h{index}"))])
}

fn columns() -> Vec<ColumnDef> {
    let column = |name: &str, field_type, physical: &str| ColumnDef {
        name: name.into(),
        field_type,
        physical: physical.into(),
    };
    vec![
        column("v", FieldType::Float, "v"),
        column("v", FieldType::Integer, "v::integer"),
        column("s", FieldType::String, "s"),
    ]
}

/// Generates the rows of one write: a few points each for a random subset of the hosts. With `with_long_series`, one
/// host gets thousands of points.
fn batch(version: u64, with_long_series: bool, rng: &mut SeededRng) -> Rows {
    let (mut series, mut times) = (Vec::new(), Vec::new());
    for id in 0..HOSTS as SeriesId {
        if rng.below_u64(3) == 0 {
            continue;
        }
        let is_long = with_long_series && id == 4;
        let count = if is_long {
            9_000 + rng.below_u64(9_000)
        } else {
            6
        };
        let mut time = rng.below_u64(if is_long { 12_000 } else { 30 }) as i64;
        for _ in 0..count {
            series.push(id);
            times.push(time);
            time += 1 + rng.below_u64(2) as i64;
        }
    }
    let rows = times.len();
    let random_values = |rng: &mut SeededRng, nulls| -> Vec<Option<i64>> {
        let value =
            |rng: &mut SeededRng| (rng.below_u64(10) >= nulls).then(|| rng.below_u64(5) as i64);
        (0..rows).map(|_| value(rng)).collect()
    };
    let mut floats = random_values(rng, 3);
    let (integers, texts) = (random_values(rng, 5), random_values(rng, 5));
    for row in 0..rows {
        // Every point has at least one value.
        if integers[row].is_none() && texts[row].is_none() {
            floats[row].get_or_insert(7);
        }
    }
    let floats = floats.into_iter().map(|v| v.map(|v| v as f64));
    let texts = texts.into_iter().map(|v| v.map(|v| format!("t{v}")));
    let arrays: [ArrayRef; 3] = [
        Arc::new(floats.collect::<Float64Array>()),
        Arc::new(Int64Array::from(integers)),
        Arc::new(texts.collect::<StringArray>()),
    ];
    let columns = (0..).zip(arrays).map(|(id, values)| Column {
        id,
        values: values.into(),
        value_versions: None,
    });
    Rows {
        series,
        times,
        versions: Versions::Uniform(Version(version)),
        columns: columns.collect(),
    }
}

/// The merged rows of some writes, as left by a flush or a compaction.
fn source(with_long_series: bool, rng: &mut SeededRng) -> Rows {
    let batches: Vec<Rows> = (0..1 + rng.below_u64(3))
        .map(|_| batch(1 + rng.below_u64(40), with_long_series, rng))
        .collect();
    let batches: Vec<&Rows> = batches.iter().collect();
    merge(&batches, &MergeOptions::default()).unwrap()
}

/// The rows as they are read back from a file that does not keep versions.
fn unversioned(mut rows: Rows) -> Rows {
    rows.versions = Versions::Uniform(rows.version_bounds().1);
    for column in &mut rows.columns {
        column.value_versions = None;
    }
    rows
}

fn tombstone(rng: &mut SeededRng) -> Arc<DatabaseTombstone> {
    let from = rng.below_u64(40) as i64;
    let series = match rng.below_u64(2) {
        0 => SeriesPredicate::All,
        _ => SeriesPredicate::Equal("host".into(), format!("h{}", rng.below_u64(HOSTS as u64))),
    };
    let tombstone = Tombstone {
        floor: Version::ZERO,
        renamed: Default::default(),
        version: Version(rng.below_u64(42)),
        policy: None,
        measurements: match rng.below_u64(3) {
            0 => MeasurementScope::Fields("m".into(), vec!["v".into()]),
            _ => MeasurementScope::All,
        },
        series,
        min_time: from,
        max_time: from + rng.below_u64(15) as i64,
        part: None,
        seq: 1,
        wal_position: 1,
    };
    Arc::new(DatabaseTombstone::new(tombstone).unwrap())
}

/// The reference implementation of the tombstone filter. It relies on series id `n` being the host `h{n}`.
struct ModelTombstones<'a>(&'a [Arc<DatabaseTombstone>]);

fn is_hidden(tombstone: &DatabaseTombstone, series: SeriesId, time: i64, version: Version) -> bool {
    let matches_series = match &tombstone.tombstone.series {
        SeriesPredicate::Equal(_, host) => *host == format!("h{series}"),
        _ => true,
    };
    matches_series && tombstone.hides_at(time, version)
}

impl TombstoneFilter for ModelTombstones<'_> {
    fn find_hidden(&self, rows: &Rows) -> Hidden {
        let columns = columns();
        let applies = |tombstone: &DatabaseTombstone, column: Option<ColumnId>| match column {
            None => tombstone.hidden_fields().is_none(),
            Some(column) => tombstone.applies_to_field(&columns[column as usize].name),
        };
        let mut hidden = Hidden::test_each(rows, |column, series, time, version| {
            let mut tombstones = self.0.iter();
            tombstones.any(|it| applies(it, column) && is_hidden(it, series, time, version))
        });
        // The reference takes the general path of the merge.
        hidden.has_dropped_fields = true;
        hidden
    }

    fn may_hide(&self) -> bool {
        true
    }
}

/// Maps (series, time) to the row's version and its values, each with its own version.
type PointMap = BTreeMap<(SeriesId, i64), (Version, Vec<(ColumnId, String, Version)>)>;

fn point_map(rows: &Rows) -> PointMap {
    let mut points = PointMap::new();
    for row in 0..rows.len() {
        let values = rows.columns.iter();
        let values = values.filter(|column| column.values.is_valid(row));
        let values = values.map(|column| {
            let version = rows.value_version(column, row);
            (
                column.id,
                format!("{:?}", column.values.slice(row..row + 1).to_array()),
                version,
            )
        });
        let key = (rows.series[row], rows.times[row]);
        let previous = points.insert(key, (rows.version(row), values.collect()));
        assert!(previous.is_none(), "{key:?} occurs twice");
    }
    points
}

fn read_all(data_files: &DataFiles, file: &FileEntry, index: &SeriesIndex) -> Rows {
    let footer = data_files.footer(file).unwrap();
    let all_time = TimeSpan::ALL;
    let ranges =
        crate::parquet::read::select_rows(&footer, all_time, &index.at(&index.moment()), None);
    let projection: Vec<(ColumnId, String)> = (0..)
        .zip(columns())
        .filter(|(_, column)| file.columns.contains(column))
        .map(|(id, column)| (id, column.physical))
        .collect();
    data_files
        .read(
            file,
            &footer,
            &projection,
            &ranges,
            all_time,
            ReadMode::Uncached,
        )
        .unwrap()
}

/// Merges files and a run into one file by a streaming merge, and returns its catalog entry.
fn merge_to_file(
    merge_spec: SeriesMergeSpec<'_>,
    path: &str,
    group_rows: usize,
    keep_versions: bool,
) -> FileEntry {
    let fields = (0..)
        .zip(merge_spec.columns)
        .map(|(id, column)| FieldColumn {
            id,
            definition: column.clone(),
            value_versions: true,
        });
    let spec = FileSpec {
        id: 99,
        path: path.into(),
        fields: fields.collect(),
        tags: tag_columns(
            ["host".to_string(), "rack".to_string()].into(),
            merge_spec.columns,
        ),
        keep_versions,
        group_rows,
        // Small enough that some groups are spilled to a scratch file.
        group_bytes: 8 * group_rows,
        effort: Effort::Thorough,
        clean_seq: 0,
        partition_ns: None,
        origin: None,
    };
    let mut writer = merge_spec.data_files.writer(spec).unwrap();
    let max_batch_rows = merge_spec.max_rows as usize
        + (merge_spec.files.len() + merge_spec.runs.len()) * 2 * PAGE_ROWS;
    let mut merger = SeriesMerger::new(merge_spec).unwrap();
    while let Some(batch) = merger.next_batch().unwrap() {
        assert!(
            batch.rows.len() <= max_batch_rows,
            "{} rows at once",
            batch.rows.len()
        );
        assert!(batch.keys.is_sorted());
        let series_key = |id: SeriesId| batch.keys[id as usize].clone();
        writer.push(&batch.rows, &series_key).unwrap();
    }
    writer.finish().unwrap()
}

fn time_span(rng: &mut SeededRng) -> TimeSpan {
    match rng.below_u64(3) {
        0 => TimeSpan::new(10, 33),
        1 => TimeSpan::new(10, i64::MAX),
        _ => TimeSpan::ALL,
    }
}

fn check_merge(seed: u64, with_long_series: bool, files: usize, max_rows: u64, group_rows: usize) {
    let mut rng = SeededRng::new(seed);
    let directory = tempfile::tempdir().unwrap();
    let store = LocalStore::open(Path::new(directory.path()), Arc::new(NoFaults)).unwrap();
    let data_files = DataFiles::new(store, 1 << 20, 0);
    let (purge_queue, _purge_receiver) = crossbeam_channel::unbounded();
    let mut index = SeriesIndex::default();
    for host_index in 0..HOSTS {
        index.insert(&encode_key(&host(host_index)));
    }
    let columns = columns();
    let series_key = |id: SeriesId| index.key(id).to_vec();
    let (mut handles, mut expected) = (Vec::new(), Vec::new());
    for id in 0..files as u64 {
        let rows = source(with_long_series, &mut rng);
        let keep_versions = rng.below_u64(2) == 0;
        if rows.is_empty() {
            continue;
        }
        let contents = FileContents {
            id,
            path: format!("{id}.parquet"),
            rows: &rows,
            columns: &columns,
            series_key: &series_key,
            keep_versions,
            effort: Effort::Quick,
            clean_seq: 0,
            partition_ns: None,
            origin: None,
        };
        let entry = data_files.write(&contents).unwrap();
        handles.push(Arc::new(FileHandle::new(entry, purge_queue.clone())));
        expected.push(if keep_versions {
            rows
        } else {
            unversioned(rows)
        });
    }
    let run = source(false, &mut rng);
    let tombstones: Vec<_> = (0..rng.below_u64(4)).map(|_| tombstone(&mut rng)).collect();
    let time = time_span(&mut rng);
    expected.push(run.clone());
    let sources: Vec<&Rows> = expected.iter().collect();
    let options = MergeOptions {
        time,
        tombstones: &ModelTombstones(&tombstones),
        ..MergeOptions::default()
    };
    let expected = merge(&sources, &options).unwrap();
    let runs: [(&Rows, SeriesKeyFn<'_>); 1] = [(&run, &series_key)];
    for keep_versions in [true, false] {
        let spec = SeriesMergeSpec {
            data_files: &data_files,
            files: &handles,
            runs: &runs,
            filter: None,
            columns: &columns,
            tombstones: &tombstones,
            time,
            max_rows,
            max_bytes: u64::MAX,
        };
        let path = format!("merged-{keep_versions}.parquet");
        let file = merge_to_file(spec, &path, group_rows, keep_versions);
        if expected.is_empty() {
            assert_eq!(file.rows, 0);
            continue;
        }
        assert_eq!(file.max_version, expected.version_bounds().1);
        assert_eq!(file.series, expected.by_series().count() as u64);
        assert_eq!(file.tag_keys, ["host"]);
        let actual = read_all(&data_files, &file, &index);
        let actual = point_map(&actual);
        let expected = if keep_versions {
            point_map(&expected)
        } else {
            point_map(&unversioned(expected.clone()))
        };
        let mismatch = actual
            .iter()
            .find(|(key, point)| expected.get(key) != Some(point));
        assert_eq!(
            mismatch, None,
            "seed {seed}: differs from the reference merge"
        );
        assert_eq!(actual.len(), expected.len(), "seed {seed}");
    }
}

#[test]
fn batch_of_series_with_one_row_each_ends_when_their_keys_reach_its_memory_limit() {
    let directory = tempfile::tempdir().unwrap();
    let store = LocalStore::open(directory.path(), Arc::new(NoFaults)).unwrap();
    let data_files = DataFiles::new(store, 1 << 20, 0);
    let values: ArrayRef = Arc::new(Float64Array::from(vec![1.0; 250]));
    let run = Rows {
        series: (0..250).collect(),
        times: vec![0; 250],
        versions: Versions::Uniform(Version(1)),
        columns: vec![Column {
            id: 0,
            values: values.into(),
            value_versions: None,
        }],
    };
    let series_key = |id: SeriesId| format!("{id:020000}").into_bytes();
    let runs: [(&Rows, SeriesKeyFn<'_>); 1] = [(&run, &series_key)];
    let columns = columns();

    let mut merger = SeriesMerger::new(SeriesMergeSpec {
        data_files: &data_files,
        files: &[],
        runs: &runs,
        filter: None,
        columns: &columns,
        tombstones: &[],
        time: TimeSpan::ALL,
        max_rows: 1_000,
        max_bytes: 2_000_000,
    })
    .unwrap();

    let batches = std::iter::from_fn(|| merger.next_batch().unwrap());
    let rows: Vec<usize> = batches.map(|batch| batch.rows.len()).collect();
    assert_eq!(rows, [100, 100, 50]);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 100, ..ProptestConfig::default() })]
    #[test]
    fn streaming_merge_matches_reference_merge(
        seed in any::<u64>(), files in 0..6_usize,
        max_rows in prop_oneof![Just(1_u64), 1..80_u64], group_rows in 1..60_usize,
    ) {
        check_merge(seed, false, files, max_rows, group_rows);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 6, ..ProptestConfig::default() })]
    #[test]
    fn long_series_is_merged_in_time_slices(seed in any::<u64>(), files in 1..4_usize) {
        check_merge(seed, true, files, 9_000, 20_000);
    }
}
