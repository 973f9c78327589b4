//! Benchmarks of the result encoders: `cargo bench -p query`.

use std::sync::Arc;

use arrow_array::{Float64Array, Int64Array, StringArray};
use arrow_buffer::ScalarBuffer;
use divan::Bencher;
use divan::counter::{BytesCount, ItemsCount};
use query::encode::csv::CsvEncoder;
use query::encode::json::JsonEncoder;
use query::encode::msgpack::MsgpackEncoder;
use query::encode::{Encode, EncodeOptions, Epoch};
use query::expression::column::Column;
use query::output::{SeriesChunk, SeriesKey};

const ROWS: usize = 10_000;
const START_NS: i64 = 1_704_067_200_000_000_000;

const EPOCHS: [Epoch; 2] = [Epoch::Rfc3339, Epoch::Nanoseconds];

fn main() {
    divan::main();
}

#[divan::bench(args = EPOCHS)]
fn json(bencher: Bencher, epoch: Epoch) {
    measure(bencher, || Box::new(JsonEncoder::new(options(epoch))));
}

#[divan::bench(args = EPOCHS)]
fn csv(bencher: Bencher, epoch: Epoch) {
    measure(bencher, || Box::new(CsvEncoder::new(options(epoch))));
}

#[divan::bench(args = EPOCHS)]
fn msgpack(bencher: Bencher, epoch: Epoch) {
    measure(bencher, || Box::new(MsgpackEncoder::new(options(epoch))));
}

fn options(epoch: Epoch) -> EncodeOptions {
    EncodeOptions {
        epoch,
        ..EncodeOptions::default()
    }
}

fn measure(bencher: Bencher, new_encoder: impl Fn() -> Box<dyn Encode> + Sync) {
    let chunk = sample_chunk();
    let bytes = encode_statement(new_encoder(), &chunk).concat().len();
    bencher
        .counter(ItemsCount::new(ROWS))
        .counter(BytesCount::new(bytes))
        .bench(|| encode_statement(new_encoder(), &chunk));
}

/// Encodes a statement with one series.
fn encode_statement(mut encoder: Box<dyn Encode>, chunk: &SeriesChunk) -> Vec<Vec<u8>> {
    let mut out = Vec::new();
    encoder.begin_statement(0, None, &[], &mut out);
    encoder.write_chunk(chunk, &mut out);
    encoder.end_statement(None, &mut out);
    encoder.finish(&mut out);

    let mut pieces = encoder.take_pieces();
    pieces.push(out);
    pieces
}

/// Rows with an integer, two floats (one with nulls) and text.
fn sample_chunk() -> SeriesChunk {
    let rows = 0..ROWS;
    let row_value = |row: usize| row as f64 * 0.37;
    SeriesChunk {
        key: Arc::new(SeriesKey {
            name: "cpu".into(),
            tags: vec![("hostname".into(), "host_7".into())],
        }),
        columns: Arc::new(
            ["time", "count", "mean", "max", "state"]
                .map(String::from)
                .to_vec(),
        ),
        times: Some(ScalarBuffer::from_iter(
            rows.clone()
                .map(|row| START_NS + row as i64 * 10_000_000_000),
        )),
        values: vec![
            Column::Integer(Int64Array::from_iter_values(
                rows.clone().map(|row| row as i64),
            )),
            Column::Float(Float64Array::from_iter_values(rows.clone().map(row_value))),
            Column::Float(
                rows.clone()
                    .map(|row| (row % 3 > 0).then(|| row_value(row).sqrt()))
                    .collect(),
            ),
            Column::String(StringArray::from_iter_values(rows.map(|row| {
                if row % 5 == 0 {
                    "a \"quoted\" state"
                } else {
                    "ok"
                }
            }))),
        ],
    }
}
