//! Tests of the encoding.

use proptest::prelude::*;

use super::read::scatter_present_values;
use super::write::present_values;
use super::*;
use crate::batch::{FieldColumn, FieldType, Strings, Table, TagSet, Values};

fn values(field_type: FieldType, rows: usize) -> BoxedStrategy<Values> {
    use proptest::collection::vec;
    match field_type {
        FieldType::Float => prop_oneof![
            vec(
                any::<f64>().prop_filter("equal to itself", |value| !value.is_nan()),
                rows
            ),
            vec((-1000..1000i32).prop_map(f64::from), rows),
        ]
        .prop_map(Values::Float)
        .boxed(),
        FieldType::Integer => prop_oneof![
            vec(any::<i64>(), rows),
            vec(-100..100i64, rows),
            vec(i64::MAX - 70_000..=i64::MAX, rows),
            vec(i64::from(u32::MAX)..i64::from(u32::MAX) * 2, rows),
        ]
        .prop_map(Values::Integer)
        .boxed(),
        FieldType::Unsigned => prop_oneof![vec(any::<u64>(), rows), vec(0..1000u64, rows)]
            .prop_map(Values::Unsigned)
            .boxed(),
        FieldType::Boolean => vec(any::<bool>(), rows).prop_map(Values::Boolean).boxed(),
        FieldType::String => vec(any::<String>(), rows)
            .prop_map(|texts| {
                let mut strings = Strings::default();
                for text in &texts {
                    strings.push(text.as_bytes());
                }
                Values::String(strings)
            })
            .boxed(),
    }
}

fn column(rows: usize) -> impl Strategy<Value = FieldColumn> {
    let field_type = prop_oneof![
        Just(FieldType::Float),
        Just(FieldType::Integer),
        Just(FieldType::Unsigned),
        Just(FieldType::String),
        Just(FieldType::Boolean),
    ];
    let present = proptest::option::of(proptest::collection::vec(any::<bool>(), rows));
    let values = field_type.prop_flat_map(move |field_type| values(field_type, rows));
    (".{0,5}", values, present).prop_map(|(name, values, present)| {
        // Give absent rows default values, which is what decoding returns for them.
        let values = match &present {
            Some(present) => scatter_present_values(&present_values(&values, present), present),
            None => values,
        };
        FieldColumn {
            name,
            values,
            present,
        }
    })
}

fn tags() -> impl Strategy<Value = TagSet> {
    let text = || prop_oneof!["[ab]{0,2}", any::<String>()];
    proptest::collection::btree_map(text(), text(), 0..5)
        .prop_map(|tags| TagSet(tags.into_iter().collect()))
}

fn table() -> impl Strategy<Value = Table> {
    (0..40usize).prop_flat_map(|rows| {
        let series = proptest::collection::vec(tags(), 1..6);
        let times = prop_oneof![
            proptest::collection::vec(any::<i64>(), rows),
            proptest::collection::vec(
                (0..1_000_000i64).prop_map(|units| units * 1_000_000_000),
                rows
            ),
            proptest::collection::vec((0..1_000_000i64).prop_map(|units| units * 1_000), rows),
        ];
        let columns = proptest::collection::vec(column(rows), 0..5);
        let indexes = proptest::collection::vec(any::<u32>(), rows);
        (any::<String>(), series, indexes, times, columns).prop_map(
            |(measurement, series, indexes, times, fields)| Table {
                measurement,
                series_indexes: indexes
                    .iter()
                    .map(|index| index % series.len() as u32)
                    .collect(),
                series,
                times,
                fields,
            },
        )
    })
}

fn batch() -> impl Strategy<Value = Batch> {
    proptest::collection::vec(table(), 0..4).prop_map(|tables| Batch { tables })
}

proptest! {
    #[test]
    fn batch_round_trips(batch in batch()) {
        prop_assert_eq!(Batch::decode(&batch.encode()), Ok(batch));
    }

    #[test]
    fn truncated_encoding_is_rejected(batch in batch(), length in any::<prop::sample::Index>()) {
        let bytes = batch.encode();
        let end = length.index(bytes.len());
        prop_assert!(Batch::decode(&bytes[..end]).is_err());
    }

    #[test]
    fn corrupt_encoding_fails_or_yields_valid_batch(
        batch in batch(),
        mutations in proptest::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..6),
    ) {
        let mut bytes = batch.encode();
        for (offset, byte) in mutations {
            let offset = offset.index(bytes.len());
            bytes[offset] = byte;
        }
        if let Ok(decoded) = Batch::decode(&bytes) {
            // A successful decode must return a valid batch; otherwise this panics.
            prop_assert!(Batch::decode(&decoded.encode()).is_ok());
            prop_assert!(estimated_memory(&decoded) <= 600 * bytes.len());
        }
    }

    #[test]
    fn memory_is_bounded_when_random_bytes_are_decoded(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
        let versioned = [&[VERSION][..], &bytes].concat();
        let decoded = Batch::decode(&versioned).unwrap_or_default();
        prop_assert!(estimated_memory(&decoded) <= 600 * versioned.len());
    }
}

/// The approximate memory of a batch's contents.
fn estimated_memory(batch: &Batch) -> usize {
    let table_bytes = |table: &Table| {
        let tag_bytes = |(key, value): &(String, String)| key.len() + value.len() + 48;
        let series: usize = table
            .series
            .iter()
            .flat_map(|tags| &tags.0)
            .map(tag_bytes)
            .sum();
        let cells = table.rows() * (table.fields.len() * 9 + 12);
        series + 24 * table.series.len() + cells + 120 * table.fields.len()
    };
    batch.tables.iter().map(table_bytes).sum()
}

/// A batch with a single row and the given `fields`.
fn single_row_batch(fields: Vec<FieldColumn>) -> Batch {
    Batch {
        tables: vec![Table {
            measurement: "cpu".to_owned(),
            series: vec![TagSet(vec![("host".to_owned(), "a".to_owned())])],
            series_indexes: vec![0],
            times: vec![7_000_000_000],
            fields,
        }],
    }
}

/// The encoding must not change without a new version.
#[test]
fn encoding_matches_documented_format() {
    let column = |name: &str, values| FieldColumn {
        name: name.to_owned(),
        values,
        present: None,
    };
    let mut text = Strings::default();
    text.push(b"hi");
    let batch = single_row_batch(vec![
        column("i", Values::Integer(vec![-3])),
        column("f", Values::Float(vec![0.5])),
        column("s", Values::String(text)),
        column("b", Values::Boolean(vec![true])),
        FieldColumn {
            name: "u".to_owned(),
            values: Values::Unsigned(vec![0]),
            present: Some(vec![false]),
        },
    ]);
    let mut expected = vec![1, 1];
    expected.extend(b"\x03cpu\x01");
    expected.extend([3, DELTAS, 14]);
    expected.extend(b"\x01\x01\x02\x04host\x01a");
    expected.extend([0, 5]);
    expected.extend([1, b'i', 1, 0, DELTAS, 5]);
    expected.extend([1, b'f', 0, 0, 0]);
    expected.extend(0.5f64.to_le_bytes());
    expected.extend([1, b's', 3, 0, DELTAS, 4, b'h', b'i']);
    expected.extend([1, b'b', 4, 0, 1]);
    expected.extend([1, b'u', 2, 1, 0, DELTAS]);
    let bytes = batch.encode();
    assert_eq!(bytes, expected);
    assert_eq!(Batch::decode(&bytes), Ok(batch));
}

const DELTAS: u8 = 9;

#[test]
fn nan_and_negative_zero_round_trip_exactly() {
    let values = [f64::NAN, -0.0, 0.0, f64::INFINITY, 1.0];
    for subset in [&values[..1], &values[1..2], &values[..], &values[2..]] {
        let mut batch = single_row_batch(Vec::new());
        let table = &mut batch.tables[0];
        table.times = vec![0; subset.len()];
        table.series_indexes = vec![0; subset.len()];
        table.fields = vec![FieldColumn {
            name: "v".to_owned(),
            values: Values::Float(subset.to_vec()),
            present: None,
        }];
        let decoded = Batch::decode(&batch.encode()).expect("an encoding");
        let Values::Float(decoded) = &decoded.tables[0].fields[0].values else {
            panic!("not floats");
        };
        let bits = |values: &[f64]| {
            values
                .iter()
                .map(|value| value.to_bits())
                .collect::<Vec<_>>()
        };
        assert_eq!(bits(decoded), bits(subset));
    }
}

#[test]
fn repeated_tags_are_bounded() {
    let long_tags = TagSet(vec![("k".to_owned(), "v".repeat(60_000))]);
    let mut batch = single_row_batch(Vec::new());
    batch.tables[0].series = vec![long_tags; 500];
    batch.tables[0].series_indexes = vec![499];
    let bytes = batch.encode();
    assert!(bytes.len() < 500 * 60_000 / 32);
    assert_eq!(Batch::decode(&bytes), Ok(batch));

    // A crafted encoding: one 1,000-byte tag, repeated by every following tag set.
    let mut hostile = vec![
        VERSION, 1, 0, 0, 0, 8, 0xd0, 0x0f, 1, 2, 1, b'k', 0xe8, 0x07,
    ];
    hostile.extend([b'v'; 1000]);
    hostile.extend([1, 0].repeat(1999));
    hostile.extend([0, 0]);
    assert_eq!(
        Batch::decode(&hostile),
        Err(CodecError::TooManyRepeatedTags)
    );
}

#[test]
fn malformed_encodings_return_specific_errors() {
    let bytes = single_row_batch(Vec::new()).encode();
    assert_eq!(Batch::decode(&[]), Err(CodecError::Truncated));
    assert_eq!(Batch::decode(&[2]), Err(CodecError::UnsupportedVersion(2)));
    let with_trailing_byte = [&bytes[..], &[0]].concat();
    assert_eq!(
        Batch::decode(&with_trailing_byte),
        Err(CodecError::TrailingBytes(1))
    );
    // Nine bytes that claim more rows than could fit in memory.
    let huge = [VERSION, 1, 0, 0xff, 0xff, 0xff, 0xff, 0xff, 0x0f];
    assert_eq!(Batch::decode(&huge), Err(CodecError::Truncated));
}
