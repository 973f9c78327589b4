//! Reads a shard of dense series, as `hyperbytedb migrate` does on one core: `cargo bench -p influxdb-files`.

use std::fs;

use divan::Bencher;
use divan::counter::{BytesCount, ItemsCount};
use influxdb_files::{FieldType, Options, Shard, Source, Values, open};
use prost::Message;
use tempfile::TempDir;

#[path = "../src/encode.rs"]
#[allow(dead_code)]
mod encode;
#[path = "../src/schema/protobuf.rs"]
#[allow(dead_code)]
mod protobuf;

/// As in the program.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const SERIES: usize = 200;
const FIELDS: usize = 10;
const ROWS: usize = 10_000;
/// How many values InfluxDB puts into a block.
const BLOCK: usize = 1_000;

#[derive(Debug, Clone, Copy)]
enum Kind {
    /// Numbers that go up and down a little.
    Integers,
    /// Counters that seldom stand still.
    Counters,
    /// Readings with one digit behind the point.
    Floats,
    /// Floats of which all digits differ.
    Noise,
}

const KINDS: [Kind; 4] = [Kind::Integers, Kind::Counters, Kind::Floats, Kind::Noise];

fn main() {
    divan::main();
}

#[divan::bench(args = KINDS, sample_count = 10)]
fn read(bencher: Bencher, kind: Kind) {
    let directory = TempDir::with_prefix("influxdb-files-").expect("a directory");
    let shard = shard(&directory, kind);
    bencher
        .counter(ItemsCount::new(SERIES * FIELDS * ROWS))
        .counter(BytesCount::new(shard.bytes))
        .bench_local(|| {
            let pieces = shard.read().expect("a shard");
            let rows = pieces.map(|piece| piece.expect("rows").times.len());
            assert_eq!(rows.sum::<usize>(), SERIES * ROWS);
        });
}

/// Makes an InfluxDB with one shard, which has a row every ten seconds.
fn shard(directory: &TempDir, kind: Kind) -> Shard {
    let path = |name: &str| directory.path().join(name);
    let shards = path("data/db/autogen/1");
    for directory in [&path("meta"), &path("wal/db/autogen/1"), &shards] {
        fs::create_dir_all(directory).expect("a directory");
    }
    let group = protobuf::ShardGroupInfo {
        end_time: i64::MAX,
        shards: vec![protobuf::ShardInfo {
            id: 1,
            ..Default::default()
        }],
        ..Default::default()
    };
    let policy = protobuf::RetentionPolicyInfo {
        name: "autogen".to_string(),
        shard_groups: vec![group],
        ..Default::default()
    };
    let database = protobuf::DatabaseInfo {
        name: "db".to_string(),
        policies: vec![policy],
        ..Default::default()
    };
    let schema = protobuf::Data {
        databases: vec![database],
        max_shard_id: 1,
        ..Default::default()
    };
    fs::write(path("meta/meta.db"), schema.encode_to_vec()).expect("a schema");

    let times: Vec<i64> = (0..ROWS as i64)
        .map(|row| (1_700_000_000 + row * 10) * 1_000_000_000)
        .collect();
    let keys: Vec<String> = (0..SERIES * FIELDS)
        .map(|field| {
            let (host, field) = (field / FIELDS, field % FIELDS);
            format!("cpu,host=host_{host:03},region=eu-west-1#!~#usage_{field}")
        })
        .collect();
    let mut random = 1;
    let mut blocks: Vec<encode::Block<'_>> = Vec::new();
    for key in &keys {
        let parts = times.chunks(BLOCK);
        blocks.extend(parts.map(|times| (key.as_str(), times, values(kind, &mut random))));
    }
    let file = shards.join("000000001-000000001.tsm");
    fs::write(file, encode::tsm(&blocks)).expect("a TSM file");
    let source = Source::find(directory.path(), &Options::default()).expect("an InfluxDB");
    let mut shards = open(&source).expect("a dataset").shards;
    shards.pop().expect("a shard")
}

/// The values of a block, from a generator that always gives the same.
fn values(kind: Kind, random: &mut u64) -> Values {
    let mut next = || {
        *random = random
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        (*random >> 33) as i64
    };
    let mut value = 500;
    let mut walk = |step: i64| {
        value = (value + next() % (2 * step + 1) - step).clamp(0, 1_000);
        value
    };
    match kind {
        Kind::Integers => Values::Integer((0..BLOCK).map(|_| walk(5)).collect()),
        Kind::Counters => {
            let mut sum = 0;
            let counts = (0..BLOCK).map(|_| {
                sum += next() % 10_000;
                sum
            });
            Values::Integer(counts.collect())
        }
        Kind::Floats => Values::Float((0..BLOCK).map(|_| walk(5) as f64 / 10.0).collect()),
        Kind::Noise => Values::Float((0..BLOCK).map(|_| next() as f64 / 7.0).collect()),
    }
}
