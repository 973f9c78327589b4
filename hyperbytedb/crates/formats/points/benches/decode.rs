//! Benchmarks line protocol decoding, and WAL encoding and decoding, for a write of
//! 5,000 lines with ten tags: `cargo bench -p points`.

use divan::Bencher;
use divan::counter::{BytesCount, ItemsCount};
use points::{Batch, DecodeOptions, decode};

const LINES: usize = 5_000;
const HOSTS: usize = 100;
const FIELDS: usize = 10;

/// The type of the fields.
#[derive(Debug, Clone, Copy)]
enum FieldKind {
    Integers,
    Floats,
    Strings,
}

const KINDS: [FieldKind; 3] = [FieldKind::Integers, FieldKind::Floats, FieldKind::Strings];

fn main() {
    divan::main();
}

#[divan::bench(args = KINDS)]
fn line_protocol(bencher: Bencher, kind: FieldKind) {
    let body = body(kind);
    let options = DecodeOptions::default();
    bencher
        .counter(ItemsCount::new(LINES))
        .counter(BytesCount::new(body.len()))
        .bench(|| decode(&body, &options));
}

#[divan::bench(args = KINDS)]
fn wal_encode(bencher: Bencher, kind: FieldKind) {
    let batch = decode(&body(kind), &DecodeOptions::default()).batch;
    bencher
        .counter(ItemsCount::new(LINES))
        .bench(|| batch.encode());
}

#[divan::bench(args = KINDS)]
fn wal_decode(bencher: Bencher, kind: FieldKind) {
    let bytes = decode(&body(kind), &DecodeOptions::default())
        .batch
        .encode();
    bencher
        .counter(ItemsCount::new(LINES))
        .bench(|| Batch::decode(&bytes));
}

/// Deterministic lines in the style of the TSBS devops workload.
fn body(kind: FieldKind) -> Vec<u8> {
    let mut body = String::new();
    let mut rng_state = 1_u64;
    for line in 0..LINES {
        let host = line % HOSTS;
        let time = 1_704_067_200_000_000_000 + (line / HOSTS) * 10_000_000_000;
        let mut fields = Vec::new();
        for field in 0..FIELDS {
            rng_state = rng_state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1);
            let value = rng_state >> 33;
            fields.push(match kind {
                FieldKind::Integers => format!("usage_{field}={}i", value % 101),
                FieldKind::Floats => format!("usage_{field}={}", value as f64 / 1e6),
                FieldKind::Strings => {
                    format!("usage_{field}=\"state {}, \\\"ok\\\"\"", value % 101)
                }
            });
        }
        body += &format!(
            "cpu,arch=x64,datacenter=us-west-2b,hostname=host_{host},os=Debian13,rack={},\
             region=us-west-2,service={},service_environment=production,service_version=0,\
             team=NYC {} {time}\n",
            host % 60,
            host % 13,
            fields.join(",")
        );
    }
    body.into_bytes()
}
