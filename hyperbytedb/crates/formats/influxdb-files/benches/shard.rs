//! Benchmarks reading a shard of dense series on one core, as `hyperbytedb migrate` does. Run it with
//! `cargo bench -p influxdb-files`.

use std::fs;

use divan::Bencher;
use divan::counter::{BytesCount, ItemsCount};
use influxdb_files::{FieldType, FindOptions, InfluxSource, Shard, Values, open};
use prost::Message;
use tempfile::TempDir;

#[path = "../src/encode.rs"]
#[allow(dead_code)]
mod encode;
#[path = "../src/schema/protobuf.rs"]
#[allow(dead_code)]
mod protobuf;

/// The same allocator as the server binary.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const SERIES: usize = 200;
const FIELDS: usize = 10;
const ROWS: usize = 10_000;
/// The number of values in an InfluxDB block.
const BLOCK_VALUES: usize = 1_000;

#[derive(Debug, Clone, Copy)]
enum ValuePattern {
    /// A random walk with small steps.
    Integers,
    /// Counters that almost always increase.
    Counters,
    /// Readings with one decimal place.
    Floats,
    /// Random floats that compress poorly.
    Noise,
}

const PATTERNS: [ValuePattern; 4] = [
    ValuePattern::Integers,
    ValuePattern::Counters,
    ValuePattern::Floats,
    ValuePattern::Noise,
];

fn main() {
    divan::main();
}

#[divan::bench(args = PATTERNS, sample_count = 10)]
fn read(bencher: Bencher, pattern: ValuePattern) {
    let directory = TempDir::with_prefix("influxdb-files-").expect("a directory");
    let shard = create_shard(&directory, pattern);
    bencher
        .counter(ItemsCount::new(SERIES * FIELDS * ROWS))
        .counter(BytesCount::new(shard.bytes))
        .bench_local(|| {
            let batches = shard.read().expect("a shard");
            let rows = batches.map(|batch| batch.expect("rows").times.len());
            assert_eq!(rows.sum::<usize>(), SERIES * ROWS);
        });
}

/// Creates an InfluxDB directory with one shard, which has a row every ten seconds.
fn create_shard(directory: &TempDir, pattern: ValuePattern) -> Shard {
    let path = |name: &str| directory.path().join(name);
    let shard_dir = path("data/db/autogen/1");
    for directory in [&path("meta"), &path("wal/db/autogen/1"), &shard_dir] {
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
    let mut rng_state = 1;
    let mut blocks: Vec<encode::Block<'_>> = Vec::new();
    for key in &keys {
        let chunks = times.chunks(BLOCK_VALUES);
        blocks.extend(chunks.map(|times| {
            (
                key.as_str(),
                times,
                generate_values(pattern, &mut rng_state),
            )
        }));
    }
    let file = shard_dir.join("000000001-000000001.tsm");
    fs::write(file, encode::tsm(&blocks)).expect("a TSM file");
    let source =
        InfluxSource::find(directory.path(), &FindOptions::default()).expect("an InfluxDB");
    let mut shards = open(&source).expect("a dataset").shards;
    shards.pop().expect("a shard")
}

/// Generates the values of a block deterministically.
fn generate_values(pattern: ValuePattern, rng_state: &mut u64) -> Values {
    let mut next = || {
        *rng_state = rng_state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        (*rng_state >> 33) as i64
    };
    let mut value = 500;
    let mut walk = |step: i64| {
        value = (value + next() % (2 * step + 1) - step).clamp(0, 1_000);
        value
    };
    match pattern {
        ValuePattern::Integers => Values::Integer((0..BLOCK_VALUES).map(|_| walk(5)).collect()),
        ValuePattern::Counters => {
            let mut sum = 0;
            let counts = (0..BLOCK_VALUES).map(|_| {
                sum += next() % 10_000;
                sum
            });
            Values::Integer(counts.collect())
        }
        ValuePattern::Floats => {
            Values::Float((0..BLOCK_VALUES).map(|_| walk(5) as f64 / 10.0).collect())
        }
        ValuePattern::Noise => {
            Values::Float((0..BLOCK_VALUES).map(|_| next() as f64 / 7.0).collect())
        }
    }
}
