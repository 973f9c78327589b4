//! A streaming merge writes the same rows into a file as one merge of all rows at once.

use std::collections::BTreeMap;
use std::path::Path;

use arrow_array::{Array, ArrayRef, Float64Array, Int64Array, StringArray};
use points::{FieldType, TagSet};
use proptest::prelude::*;
use test_support::random::Random;

use super::*;
use crate::catalog::record::{MeasurementScope, SeriesPredicate, Tombstone};
use crate::faults::NoFaults;
use crate::files::LocalStore;
use crate::parquet::read::Reading;
use crate::parquet::writer::{FieldColumn, FileContents, FileSpec, tag_columns};
use crate::rows::{Column, Versions};
use crate::series::{SeriesIndex, encode_key};

const HOSTS: usize = 9;

fn host(at: usize) -> TagSet {
    TagSet(vec![("host".into(), format!("h{at}"))])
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

/// The rows of one write: some hosts at a few different times, and one host at very many.
fn batch(version: u64, long: bool, dice: &mut Random) -> Rows {
    let (mut series, mut times) = (Vec::new(), Vec::new());
    for id in 0..HOSTS as SeriesId {
        if dice.below_u64(3) == 0 {
            continue;
        }
        let many = long && id == 4;
        let count = if many {
            9_000 + dice.below_u64(9_000)
        } else {
            6
        };
        let mut time = dice.below_u64(if many { 12_000 } else { 30 }) as i64;
        for _ in 0..count {
            series.push(id);
            times.push(time);
            time += 1 + dice.below_u64(2) as i64;
        }
    }
    let rows = times.len();
    let some = |dice: &mut Random, nulls| -> Vec<Option<i64>> {
        let value =
            |dice: &mut Random| (dice.below_u64(10) >= nulls).then(|| dice.below_u64(5) as i64);
        (0..rows).map(|_| value(dice)).collect()
    };
    let mut floats = some(dice, 3);
    let (integers, texts) = (some(dice, 5), some(dice, 5));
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
        values,
        value_versions: None,
    });
    Rows {
        series,
        times,
        versions: Versions::One(Version(version)),
        columns: columns.collect(),
    }
}

/// The merged rows of some writes, as left by a flush or a compaction.
fn source(long: bool, dice: &mut Random) -> Rows {
    let batches: Vec<Rows> = (0..1 + dice.below_u64(3))
        .map(|_| batch(1 + dice.below_u64(40), long, dice))
        .collect();
    let batches: Vec<&Rows> = batches.iter().collect();
    merge(&batches, &MergeOptions::default())
}

/// The rows as they count if they were written without their versions.
fn unversioned(mut rows: Rows) -> Rows {
    rows.versions = Versions::One(rows.version_bounds().1);
    for column in &mut rows.columns {
        column.value_versions = None;
    }
    rows
}

fn tombstone(dice: &mut Random) -> Arc<DatabaseTombstone> {
    let from = dice.below_u64(40) as i64;
    let series = match dice.below_u64(2) {
        0 => SeriesPredicate::All,
        _ => SeriesPredicate::Equal("host".into(), format!("h{}", dice.below_u64(HOSTS as u64))),
    };
    let tombstone = Tombstone {
        floor: Version::ZERO,
        renamed: Default::default(),
        version: Version(dice.below_u64(42)),
        policy: None,
        measurements: match dice.below_u64(3) {
            0 => MeasurementScope::Fields("m".into(), vec!["v".into()]),
            _ => MeasurementScope::All,
        },
        series,
        min_time: from,
        max_time: from + dice.below_u64(15) as i64,
        seq: 1,
        log_position: 1,
    };
    Arc::new(DatabaseTombstone::new(tombstone).unwrap())
}

/// The same tombstones, by the series ids of this test.
struct Expected<'a>(&'a [Arc<DatabaseTombstone>]);

fn is_hidden(stone: &DatabaseTombstone, series: SeriesId, time: i64, version: Version) -> bool {
    let is_met = match &stone.tombstone.series {
        SeriesPredicate::Equal(_, host) => *host == format!("h{series}"),
        _ => true,
    };
    is_met && stone.hides_at(time, version)
}

impl Hide for Expected<'_> {
    fn hides(&self, series: SeriesId, time: i64, version: Version) -> bool {
        let mut stones = self.0.iter().filter(|stone| stone.fields().is_none());
        stones.any(|stone| is_hidden(stone, series, time, version))
    }
    fn hides_value(&self, column: ColumnId, series: SeriesId, time: i64, version: Version) -> bool {
        let field = &columns()[column as usize].name;
        let mut stones = self.0.iter().filter(|stone| stone.has_field(field));
        stones.any(|stone| is_hidden(stone, series, time, version))
    }
    fn any(&self) -> bool {
        true
    }
}

/// By series and time: the version of the row, and each value with its own version.
type Seen = BTreeMap<(SeriesId, i64), (Version, Vec<(ColumnId, String, Version)>)>;

fn seen(rows: &Rows) -> Seen {
    let mut seen = Seen::new();
    for row in 0..rows.len() {
        let values = rows.columns.iter();
        let values = values.filter(|column| !column.values.is_null(row));
        let values = values.map(|column| {
            let version = rows.value_version(column, row);
            (
                column.id,
                format!("{:?}", column.values.slice(row, 1)),
                version,
            )
        });
        let place = (rows.series[row], rows.times[row]);
        let before = seen.insert(place, (rows.version(row), values.collect()));
        assert!(before.is_none(), "{place:?} occurs twice");
    }
    seen
}

fn read_all(data: &DataFiles, file: &FileEntry, index: &SeriesIndex) -> Rows {
    let footer = data.footer(file).unwrap();
    let all = (i64::MIN, i64::MAX);
    let chosen = crate::parquet::read::select_rows(&footer, all, index, None);
    let wanted: Vec<(ColumnId, String)> = (0..)
        .zip(columns())
        .filter(|(_, own)| file.columns.contains(own))
        .map(|(id, own)| (id, own.physical))
        .collect();
    data.read(file, &footer, &wanted, (&chosen, all), Reading::Once)
        .unwrap()
}

/// Merges files and a run into one file by a streaming merge, and returns its contents.
fn walked(walk: Walk<'_>, path: &str, group_rows: usize, keep_versions: bool) -> FileEntry {
    let fields = (0..).zip(walk.columns).map(|(id, own)| FieldColumn {
        id,
        definition: own.clone(),
        value_versions: true,
    });
    let spec = FileSpec {
        id: 99,
        path: path.into(),
        fields: fields.collect(),
        tags: tag_columns(
            ["host".to_string(), "rack".to_string()].into(),
            walk.columns,
        ),
        keep_versions,
        group_rows,
        // Small enough that some groups have to wait in a scratch file.
        group_bytes: 8 * group_rows,
        clean_seq: 0,
        partition_ns: None,
    };
    let mut writer = walk.data.writer(spec).unwrap();
    let most = walk.rows_max as usize + (walk.files.len() + walk.runs.len()) * 2 * PAGE_ROWS;
    let mut walk = SeriesWalk::new(walk).unwrap();
    while let Some(portion) = walk.next_portion().unwrap() {
        assert!(
            portion.rows.len() <= most,
            "{} rows at once",
            portion.rows.len()
        );
        assert!(portion.keys.is_sorted());
        let key_of = |id: SeriesId| portion.keys[id as usize].clone();
        writer.push(&portion.rows, &key_of).unwrap();
    }
    writer.finish().unwrap()
}

fn check(seed: u64, long: bool, files: usize, rows_max: u64, group_rows: usize) {
    let mut dice = Random::new(seed);
    let directory = tempfile::tempdir().unwrap();
    let store = LocalStore::open(Path::new(directory.path()), Arc::new(NoFaults)).unwrap();
    let data = DataFiles::new(store, 1 << 20, 0);
    let (purge, _purged) = crossbeam_channel::unbounded();
    let mut index = SeriesIndex::default();
    for at in 0..HOSTS {
        index.insert(&encode_key(&host(at)));
    }
    let columns = columns();
    let key_of = |id: SeriesId| index.key(id).to_vec();
    let (mut handles, mut expected) = (Vec::new(), Vec::new());
    for id in 0..files as u64 {
        let rows = source(long, &mut dice);
        let keep_versions = dice.below_u64(2) == 0;
        if rows.is_empty() {
            continue;
        }
        let contents = FileContents {
            id,
            path: format!("{id}.parquet"),
            rows: &rows,
            columns: &columns,
            key_of: &key_of,
            keep_versions,
            clean_seq: 0,
            partition_ns: None,
        };
        let entry = data.write(&contents).unwrap();
        handles.push(Arc::new(FileHandle::new(entry, purge.clone())));
        expected.push(if keep_versions {
            rows
        } else {
            unversioned(rows)
        });
    }
    let run = source(false, &mut dice);
    let stones: Vec<_> = (0..dice.below_u64(4))
        .map(|_| tombstone(&mut dice))
        .collect();
    let time = match dice.below_u64(3) {
        0 => (10, 33),
        1 => (10, i64::MAX),
        _ => (i64::MIN, i64::MAX),
    };
    expected.push(run.clone());
    let sources: Vec<&Rows> = expected.iter().collect();
    let options = MergeOptions {
        time,
        hide: &Expected(&stones),
        ..MergeOptions::default()
    };
    let expected = merge(&sources, &options);
    let runs: [(&Rows, KeyOf<'_>); 1] = [(&run, &key_of)];
    for keep_versions in [true, false] {
        let walk = Walk {
            data: &data,
            files: &handles,
            runs: &runs,
            wants: None,
            columns: &columns,
            tombstones: &stones,
            time,
            rows_max,
            bytes_max: u64::MAX,
        };
        let path = format!("merged-{keep_versions}.parquet");
        let file = walked(walk, &path, group_rows, keep_versions);
        if expected.is_empty() {
            assert_eq!(file.rows, 0);
            continue;
        }
        assert_eq!(file.max_version, expected.version_bounds().1);
        assert_eq!(file.series, expected.by_series().count() as u64);
        assert_eq!(file.tag_keys, ["host"]);
        let read = read_all(&data, &file, &index);
        let (read, expected) = match keep_versions {
            true => (seen(&read), seen(&expected)),
            false => (seen(&read), seen(&unversioned(expected.clone()))),
        };
        let differs = read
            .iter()
            .find(|(place, of)| expected.get(place) != Some(of));
        assert_eq!(
            differs, None,
            "seed {seed}: differs from the reference merge"
        );
        assert_eq!(read.len(), expected.len(), "seed {seed}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 100, ..ProptestConfig::default() })]
    #[test]
    fn a_walk_over_files_and_memory_is_the_law_over_all_rows(
        seed in any::<u64>(), files in 0..6_usize,
        rows_max in prop_oneof![Just(1_u64), 1..80_u64], group_rows in 1..60_usize,
    ) {
        check(seed, false, files, rows_max, group_rows);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 6, ..ProptestConfig::default() })]
    #[test]
    fn a_long_series_is_merged_time_by_time(seed in any::<u64>(), files in 1..4_usize) {
        check(seed, true, files, 9_000, 20_000);
    }
}
