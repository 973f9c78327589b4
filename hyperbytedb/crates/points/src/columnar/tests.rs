use super::*;
use crate::batch::{FieldColumn, Table, TagSet, Values};
use crate::line_protocol::{DecodeOptions, decode as decode_lines};
use proptest::prelude::*;

/// A value to encode as MessagePack.
#[derive(Debug, Clone)]
enum Value {
    Nil,
    Boolean(bool),
    Integer(i64),
    Float(f64),
    Text(String),
    Bytes(Vec<u8>),
    Array(Vec<Value>),
    Map(Vec<(&'static str, Value)>),
}

fn put(out: &mut Vec<u8>, value: &Value) {
    match value {
        Value::Nil => out.push(0xc0),
        Value::Boolean(value) => out.push(0xc2 + u8::from(*value)),
        Value::Integer(value) => {
            out.push(0xd3);
            out.extend(value.to_be_bytes());
        }
        Value::Float(value) => {
            out.push(0xcb);
            out.extend(value.to_be_bytes());
        }
        Value::Text(text) => {
            out.push(0xdb);
            out.extend((text.len() as u32).to_be_bytes());
            out.extend(text.bytes());
        }
        Value::Bytes(bytes) => {
            out.push(0xc6);
            out.extend((bytes.len() as u32).to_be_bytes());
            out.extend(bytes);
        }
        Value::Array(values) => {
            out.push(0xdd);
            out.extend((values.len() as u32).to_be_bytes());
            values.iter().for_each(|value| put(out, value));
        }
        Value::Map(pairs) => {
            out.push(0x80 + pairs.len() as u8);
            for (key, value) in pairs {
                put(out, &text(key));
                put(out, value);
            }
        }
    }
}

fn text(text: &str) -> Value {
    Value::Text(text.into())
}

fn bytes_of(value: &Value) -> Vec<u8> {
    let mut out = Vec::new();
    put(&mut out, value);
    out
}

fn options() -> ColumnarOptions {
    ColumnarOptions {
        precision: Precision::Second,
        default_time_ns: 5,
        max_points: 10,
        unsigned: true,
    }
}

fn read(value: &Value) -> Result<Batch> {
    decode(&bytes_of(value), &options())
}

fn integers(values: &[i64]) -> Value {
    Value::Array(values.iter().copied().map(Value::Integer).collect())
}

fn packed(values: &[i64]) -> Value {
    Value::Bytes(
        values
            .iter()
            .flat_map(|value| value.to_le_bytes())
            .collect(),
    )
}

#[test]
fn the_form_with_one_field_is_a_table() {
    let batch = read(&Value::Map(vec![
        ("measurement", text("cpu")),
        ("tags", Value::Map(vec![("host", text("a"))])),
        ("field", text("idle")),
        (
            "values",
            Value::Array(vec![Value::Float(0.5), Value::Integer(2)]),
        ),
        ("timestamps", integers(&[1, 2])),
    ]));
    let table = batch.unwrap().tables.remove(0);
    assert_eq!(table.times, [1_000_000_000, 2_000_000_000]);
    assert_eq!(table.fields[0].values, Values::Float(vec![0.5, 2.0]));
    assert_eq!(table.series, [TagSet(vec![("host".into(), "a".into())])]);
    assert_eq!(table.series_of_row, [0, 0]);
}

/// All forms of columns must give the same rows as line protocol.
#[test]
fn columns_of_all_forms_are_the_rows_of_line_protocol() {
    let tag = Value::Map(vec![
        ("values", Value::Array(vec![text("b"), text("")])),
        ("index", packed(&[0, 1, 0])),
    ]);
    let hosts = Value::Array(vec![text("x"), text("x"), text("y")]);
    let valid = Value::Map(vec![
        ("type", text("i64")),
        ("data", packed(&[7, 8, 9])),
        ("valid", Value::Bytes(vec![0b101])),
    ]);
    let batch = read(&Value::Array(vec![Value::Map(vec![
        ("measurement", text("m")),
        (
            "tags",
            Value::Map(vec![("host", hosts), ("area", tag), ("all", text("1"))]),
        ),
        (
            "fields",
            Value::Map(vec![
                ("i", valid),
                ("s", Value::Array(vec![Value::Nil, text("t"), text("")])),
                (
                    "b",
                    Value::Array([true, false, true].map(Value::Boolean).to_vec()),
                ),
            ]),
        ),
        ("timestamps", packed(&[1, 2, 3])),
    ])]));
    let lines = "m,all=1,area=b,host=x i=7i,b=true 1\n\
                 m,all=1,host=x s=\"t\",b=false 2\n\
                 m,all=1,area=b,host=y i=9i,s=\"\",b=true 3";
    let expected = decode_lines(
        lines.as_bytes(),
        &DecodeOptions {
            precision: Precision::Second,
            ..DecodeOptions::default()
        },
    );
    let rows = |batch: Batch| {
        let mut rows = Vec::new();
        for table in batch.tables {
            for row in 0..table.rows() {
                let series = &table.series[table.series_of_row[row] as usize];
                let mut fields: Vec<String> = Vec::new();
                for field in table.fields.iter().filter(|field| field.is_present(row)) {
                    let value = match &field.values {
                        Values::Float(values) => format!("{:?}", values[row]),
                        Values::Integer(values) => format!("{}i", values[row]),
                        Values::Unsigned(values) => format!("{}u", values[row]),
                        Values::Boolean(values) => values[row].to_string(),
                        Values::String(values) => format!("{:?}", values.get(row)),
                    };
                    fields.push(format!("{}={value}", field.name));
                }
                fields.sort();
                rows.push((series.clone(), table.times[row], fields));
            }
        }
        rows.sort();
        rows
    };
    assert_eq!(rows(batch.unwrap()), rows(expected.batch));
}

#[test]
fn points_one_by_one_may_say_their_types() {
    let point = |value: Value, time: Value| {
        Value::Map(vec![
            ("measurement", text("m x")),
            ("tags", Value::Map(vec![("b", text("2")), ("a", text("1"))])),
            ("fields", Value::Map(vec![("v", value)])),
            ("timestamp", time),
        ])
    };
    let typed = Value::Map(vec![("Float", Value::Float(0.5))]);
    let body = Value::Array(vec![
        point(typed, Value::Integer(2)),
        point(Value::Float(1.5), Value::Nil),
    ]);
    let batch = decode_rows(&bytes_of(&body), &options(), &|_| None).unwrap();
    assert_eq!(batch.tables[0].times, [2_000_000_000, 5]);
    assert_eq!(batch.tables[0].measurement, "m x");
    assert_eq!(batch.tables[0].series.len(), 1);
    let no_field = Value::Array(vec![point(Value::Nil, Value::Nil)]);
    let refused = decode_rows(&bytes_of(&no_field), &options(), &|_| None).unwrap_err();
    assert!(
        refused.to_string().contains("[0]: a point without fields"),
        "{refused}"
    );
}

#[test]
fn what_is_wrong_is_told_with_its_place() {
    let table = |fields: Value, times: Value| {
        Value::Map(vec![
            ("measurement", text("m")),
            ("fields", fields),
            ("timestamps", times),
        ])
    };
    let field = |values| Value::Map(vec![("v", values)]);
    let told = |value: &Value| read(value).unwrap_err().to_string();
    for (value, expected) in [
        (
            Value::Array(vec![table(field(integers(&[1, 2])), integers(&[1]))]),
            "tables[0].timestamps: 1 values for 2 rows",
        ),
        (
            table(
                field(Value::Array(vec![Value::Integer(1), text("x")])),
                integers(&[1, 2]),
            ),
            "fields[\"v\"]: row 1 has type string, but earlier rows have type integer",
        ),
        (
            table(
                field(Value::Array(vec![Value::Float(f64::NAN)])),
                integers(&[1]),
            ),
            "fields[\"v\"][0]: NaN is not a finite number",
        ),
        (
            table(Value::Map(vec![("time", integers(&[1]))]), integers(&[1])),
            "fields[\"time\"]: a field cannot be called time; send times in timestamps",
        ),
        (
            table(field(Value::Array(vec![Value::Nil])), integers(&[1])),
            "no field with a value",
        ),
        (
            Value::Integer(1),
            "expected a map of columns, got an integer",
        ),
        (
            Value::Map(vec![("measurement", text("m"))]),
            "either fields",
        ),
        (
            Value::Map(vec![
                ("measurement", text("m")),
                ("fields", field(integers(&[1, 2]))),
            ]),
            "several rows of a series without timestamps",
        ),
    ] {
        let told = told(&value);
        assert!(
            told.starts_with("unable to parse columnar msgpack: "),
            "{told}"
        );
        assert!(told.contains(expected), "{told:?} has no {expected:?}");
    }
    let many = table(
        field(integers(&[0; 11])),
        integers(&(0..11).collect::<Vec<_>>()),
    );
    assert_eq!(read(&many), Err(ColumnarError::TooManyPoints(10)));
}

#[test]
fn broken_bodies_are_refused_without_taking_their_word_for_lengths() {
    let deep = [vec![0x91; 5000], vec![0xc0]].concat();
    let nested = [b"\x81\xa4tags".to_vec(), deep.clone()].concat();
    let good = bytes_of(&Value::Map(vec![
        ("measurement", text("m")),
        ("fields", Value::Map(vec![("v", integers(&[1]))])),
    ]));
    let mut bodies = vec![
        Vec::new(),
        vec![0xc1],
        vec![0xdd, 0xff, 0xff, 0xff, 0xff],
        vec![0xdf, 0xff, 0xff, 0xff, 0xff],
        vec![0xc6, 0xff, 0xff, 0xff, 0xff],
        deep,
        nested,
        [good.clone(), vec![0]].concat(),
    ];
    assert!(decode(&good, &options()).is_ok());
    bodies.extend((0..good.len()).map(|end| good[..end].to_vec()));
    for body in bodies {
        let refused = decode(&body, &options());
        assert!(refused.is_err(), "{body:x?}");
    }
}

proptest! {
    #[test]
    fn no_bytes_make_it_panic(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
        let _told = decode(&bytes, &options());
    }

    #[test]
    fn what_is_encoded_is_read_again(
        rows in proptest::collection::vec(
            (any::<i32>(), proptest::option::of(any::<i64>()), any::<bool>(), ".{0,5}", any::<u64>()),
            1..40,
        ),
        tags in proptest::collection::btree_map("[a-z]{1,3}", ".{1,3}", 0..3),
    ) {
        let mut strings = crate::batch::Strings::default();
        rows.iter().for_each(|row| strings.push(row.3.as_bytes()));
        let integers = rows.iter().map(|row| row.1.unwrap_or_default()).collect();
        let booleans = rows.iter().map(|row| row.2).collect();
        let columns = [
            (Values::Integer(integers), Some(rows.iter().map(|row| row.1.is_some()).collect())),
            (Values::Boolean(booleans), None),
            (Values::String(strings), None),
            (Values::Unsigned(rows.iter().map(|row| row.4).collect()), None),
            (Values::Float(rows.iter().map(|row| f64::from(row.0) / 3.0).collect()), None),
        ];
        let fields = columns.into_iter().enumerate().map(|(at, (values, present))| FieldColumn {
            name: format!("f{at}"),
            values,
            present,
        });
        let mut table = Table {
            measurement: "m".into(),
            series: vec![TagSet(tags.into_iter().collect())],
            series_of_row: vec![0; rows.len()],
            times: rows.iter().map(|row| i64::from(row.0)).collect(),
            fields: fields.collect(),
        };
        let mut encoder = Encoder::default();
        encoder.push("m", &table.series[0], &table.times, &table.fields);
        encoder.push("m", &table.series[0], &table.times, &table.fields);
        let options = ColumnarOptions {
            unsigned: true,
            precision: Precision::Nanosecond,
            max_points: 100,
            ..options()
        };
        let read = decode(&encoder.finish(), &options).unwrap();
        // A column without any value is left out.
        table.fields.retain(|field| field.present.as_ref().is_none_or(|there| there.contains(&true)));
        prop_assert_eq!(read.tables, vec![table.clone(), table]);
    }

    /// Bodies with one changed byte.
    #[test]
    fn no_changed_byte_makes_it_panic(at in 0..200_usize, byte in any::<u8>()) {
        let mut body = bytes_of(&Value::Array(vec![Value::Map(vec![
            ("measurement", text("m")),
            ("tags", Value::Map(vec![("a", Value::Array(vec![text("x"), text("y")]))])),
            ("fields", Value::Map(vec![("v", Value::Map(vec![
                ("type", text("f64")), ("data", packed(&[1, 2])), ("valid", Value::Bytes(vec![3])),
            ]))])),
            ("timestamps", integers(&[1, 2])),
        ])]));
        let at = at % body.len();
        body[at] = byte;
        if let Ok(batch) = decode(&body, &options()) {
            for table in &batch.tables {
                prop_assert!(table.fields.iter().all(|field| field.values.len() == table.rows()));
                prop_assert_eq!(table.series_of_row.len(), table.rows());
                let series = table.series.len() as u32;
                prop_assert!(table.series_of_row.iter().all(|place| *place < series));
            }
            prop_assert_eq!(Batch::decode(&batch.encode()).map(|read| read.rows()), Ok(batch.rows()));
        }
    }
}

#[test]
fn a_small_body_does_not_become_large_in_memory() {
    let rows: i64 = 5_000;
    let ids = (0..rows).map(|row| Value::Text(row.to_string()));
    let long = "x".repeat(100_000);
    let body = Value::Map(vec![
        ("measurement", text("m")),
        (
            "tags",
            Value::Map(vec![("a", text(&long)), ("b", Value::Array(ids.collect()))]),
        ),
        (
            "fields",
            Value::Map(vec![("v", integers(&(0..rows).collect::<Vec<_>>()))]),
        ),
    ]);
    let options = ColumnarOptions {
        max_points: 1_000_000,
        ..options()
    };
    let refused = decode(&bytes_of(&body), &options).unwrap_err();
    assert!(refused.to_string().contains("too many series"), "{refused}");
}
