//! Tests the encoders against the literal output of InfluxDB.

use std::ops::Range;
use std::sync::Arc;

use arrow_array::{BooleanArray, Float64Array, Int64Array, StringArray};

use crate::encode::csv::CsvEncoder;
use crate::encode::json::JsonEncoder;
use crate::encode::msgpack::MsgpackEncoder;
use crate::encode::{Encode, EncodeOptions, Epoch, ResultMessage};
use crate::expression::column::Column;
use crate::output::{SeriesChunk, SeriesKey};

fn chunk(host: &str, times: Vec<i64>, values: Vec<Option<f64>>) -> SeriesChunk {
    let tags = match host {
        "" => Vec::new(),
        host => vec![("host".to_owned(), host.to_owned())],
    };
    SeriesChunk {
        key: Arc::new(SeriesKey {
            name: "cpu".to_owned(),
            tags,
        }),
        columns: Arc::new(vec!["time".to_owned(), "v".to_owned()]),
        times: Some(times.into()),
        values: vec![Column::Float(values.into())],
    }
}

fn encode(encoder: &mut dyn Encode, chunks: &[SeriesChunk], error: Option<&str>) -> String {
    let mut out = Vec::new();
    encoder.begin_statement(0, None, &[], &mut out);
    for chunk in chunks {
        encoder.write_chunk(chunk, &mut out);
    }
    encoder.end_statement(error, &mut out);
    encoder.finish(&mut out);
    String::from_utf8(out).expect("UTF-8")
}

#[test]
fn json_joins_chunks_of_same_series() {
    let chunks = [
        chunk("a", vec![0], vec![Some(1.0)]),
        chunk("a", vec![1_500_000_000], vec![None]),
        chunk("b", vec![0], vec![Some(f64::INFINITY)]),
    ];
    assert_eq!(
        encode(
            &mut JsonEncoder::new(EncodeOptions::default()),
            &chunks,
            None
        ),
        concat!(
            r#"{"results":[{"statement_id":0,"series":[{"name":"cpu","tags":{"host":"a"},"columns":["time","v"],"#,
            r#""values":[["1970-01-01T00:00:00Z",1],["1970-01-01T00:00:01.5Z",null]]},"#,
            r#"{"name":"cpu","tags":{"host":"b"},"columns":["time","v"],"values":[["1970-01-01T00:00:00Z",null]]}]}]}"#,
            "\n"
        )
    );
}

#[test]
fn json_escaping_matches_go() {
    let mut series = chunk("", vec![], vec![]);
    series.times = None;
    series.columns = Arc::new(vec!["<&>".to_owned(), "b".to_owned(), "i".to_owned()]);
    series.values = vec![
        Column::String(StringArray::from(vec!["a\"\\\n\t\u{1}\u{2028}ü€"])),
        Column::Boolean(BooleanArray::from(vec![true])),
        Column::Integer(Int64Array::from(vec![i64::MIN])),
    ];
    assert_eq!(
        encode(
            &mut JsonEncoder::new(EncodeOptions::default()),
            &[series],
            None
        ),
        concat!(
            r#"{"results":[{"statement_id":0,"series":[{"name":"cpu","columns":["\u003c\u0026\u003e","b","i"],"#,
            r#""values":[["a\"\\\n\t\u0001\u2028ü€",true,-9223372036854775808]]}]}]}"#,
            "\n"
        )
    );
}

#[test]
fn pretty_json_indents_four_spaces() {
    let options = EncodeOptions {
        pretty: true,
        epoch: Epoch::Seconds,
        ..EncodeOptions::default()
    };
    let chunks = [chunk("a", vec![-1_500_000_000], vec![Some(0.5)])];
    let expected = r#"{
    "results": [
        {
            "statement_id": 0,
            "series": [
                {
                    "name": "cpu",
                    "tags": {
                        "host": "a"
                    },
                    "columns": [
                        "time",
                        "v"
                    ],
                    "values": [
                        [
                            -1,
                            0.5
                        ]
                    ]
                }
            ]
        }
    ]
}
"#;
    assert_eq!(
        encode(&mut JsonEncoder::new(options), &chunks, None),
        expected
    );
}

#[test]
fn chunked_json_marks_partial_results() {
    let options = EncodeOptions {
        chunk_rows: Some(2),
        epoch: Epoch::Nanoseconds,
        ..EncodeOptions::default()
    };
    let chunks = [
        chunk("a", vec![1, 2, 3], vec![Some(1.0), Some(2.0), Some(3.0)]),
        chunk("b", vec![4], vec![Some(4.0)]),
    ];
    let head = r#"{"results":[{"statement_id":0,"series":[{"name":"cpu","tags":{"host":"#;
    let expected = format!(
        "{head}\"a\"}},\"columns\":[\"time\",\"v\"],\"values\":[[1,1],[2,2]],\"partial\":true}}],\"partial\":true}}]}}\n\
         {head}\"a\"}},\"columns\":[\"time\",\"v\"],\"values\":[[3,3]]}}],\"partial\":true}}]}}\n\
         {head}\"b\"}},\"columns\":[\"time\",\"v\"],\"values\":[[4,4]]}}]}}]}}\n"
    );
    assert_eq!(
        encode(&mut JsonEncoder::new(options), &chunks, None),
        expected
    );
}

#[test]
fn json_has_messages_and_errors() {
    let mut encoder = JsonEncoder::new(EncodeOptions::default());
    let mut out = Vec::new();
    let message = ResultMessage {
        level: "warning".to_owned(),
        text: "deprecated".to_owned(),
    };
    encoder.begin_statement(0, None, &[message], &mut out);
    encoder.end_statement(None, &mut out);
    encoder.begin_statement(1, None, &[], &mut out);
    encoder.end_statement(Some("no"), &mut out);
    encoder.finish(&mut out);
    assert_eq!(
        String::from_utf8(out).expect("UTF-8"),
        concat!(
            r#"{"results":[{"statement_id":0,"messages":[{"level":"warning","text":"deprecated"}]},{"statement_id":1,"error":"no"}]}"#,
            "\n"
        )
    );
}

#[test]
fn csv_has_header_and_escaped_tags() {
    let chunks = [
        chunk("a b", vec![1], vec![Some(1e21)]),
        chunk("c,d", vec![2], vec![None]),
    ];
    assert_eq!(
        encode(
            &mut CsvEncoder::new(EncodeOptions::default()),
            &chunks,
            None
        ),
        "name,tags,time,v\ncpu,host=a\\ b,1,1000000000000000000000\ncpu,\"host=c\\,d\",2,\n"
    );
}

#[test]
fn times_are_rfc3339_in_every_format_when_epoch_is_text() {
    let options = EncodeOptions {
        epoch: Epoch::Text,
        ..EncodeOptions::default()
    };
    let chunks = [chunk("a", vec![1_500_000_000], vec![Some(1.0)])];
    let text = "1970-01-01T00:00:01.5Z";
    assert_eq!(
        encode(&mut CsvEncoder::new(options), &chunks, None),
        format!("name,tags,time,v\ncpu,host=a,{text},1\n")
    );
    let json = encode(&mut JsonEncoder::new(options), &chunks, None);
    assert!(json.contains(&format!("[\"{text}\",1]")), "{json}");
    let mut encoder = MsgpackEncoder::new(options);
    let mut out = Vec::new();
    encoder.begin_statement(0, None, &[], &mut out);
    encoder.write_chunk(&chunks[0], &mut out);
    encoder.end_statement(None, &mut out);
    encoder.finish(&mut out);
    // 0xb6 is the MessagePack header of a 22-byte string.
    let expected = [b"\xb6", text.as_bytes()].concat();
    assert!(
        out.windows(expected.len()).any(|window| window == expected),
        "{out:02x?}"
    );
}

#[test]
fn csv_repeats_header_when_columns_change() {
    let mut other = chunk("b", vec![2], vec![Some(2.0)]);
    other.columns = Arc::new(vec!["time".to_owned(), "w".to_owned()]);
    let chunks = [chunk("a", vec![1], vec![Some(1.0)]), other];
    assert_eq!(
        encode(
            &mut CsvEncoder::new(EncodeOptions::default()),
            &chunks,
            None
        ),
        "name,tags,time,v\ncpu,host=a,1,1\n\nname,tags,time,w\ncpu,host=b,2,2\n"
    );
}

#[test]
fn msgpack_times_use_extension_type() {
    let mut encoder = MsgpackEncoder::new(EncodeOptions::default());
    let mut out = Vec::new();
    encoder.begin_statement(0, None, &[], &mut out);
    encoder.write_chunk(&chunk("", vec![1_000_000_002], vec![Some(1.0)]), &mut out);
    encoder.end_statement(None, &mut out);
    encoder.finish(&mut out);
    let time = [0xc7, 12, 5, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 2];
    let value = [0xcb, 0x3f, 0xf0, 0, 0, 0, 0, 0, 0];
    let tail = [&time[..], &value[..]].concat();
    assert!(out.starts_with(b"\x81\xa7results\xdd\x00\x00\x00\x01\x82\xacstatement_id\x00\xa6series\xdd\x00\x00\x00\x01\x83"));
    assert!(out.ends_with(&tail), "{out:02x?}");
}

#[test]
fn json_encodes_all_rows_of_large_result() {
    let rows = 1000_i64;
    let column = Column::Float(
        (0..rows)
            .map(|row| row as f64 * 0.37)
            .collect::<Float64Array>(),
    );
    let mut series = chunk("", (0..rows).collect(), Vec::new());
    series.columns = Arc::new((0..21).map(|index| format!("c{index}")).collect());
    series.values = vec![column; 20];
    let text = encode(
        &mut JsonEncoder::new(EncodeOptions::default()),
        &[series],
        None,
    );
    assert_eq!(text.matches("],[").count(), 999);
}

#[test]
fn chunked_json_writes_rows_before_their_document_is_complete() {
    let mut encoder = JsonEncoder::new(EncodeOptions {
        chunk_rows: Some(1_000),
        epoch: Epoch::Nanoseconds,
        ..EncodeOptions::default()
    });
    let mut out = Vec::new();

    encoder.begin_statement(0, None, &[], &mut out);
    encoder.write_chunk(&chunk("", vec![1], vec![Some(2.0)]), &mut out);

    assert!(out.ends_with(b"\"values\":[[1,2]"), "{out:?}");
    assert_eq!(encoder.open_document_bytes(), out.len());

    encoder.write_chunk(&chunk("a", vec![1], vec![None]), &mut out);

    assert!(out[..out.len() - encoder.open_document_bytes()].ends_with(b"true}]}\n"));
}

/// A document as InfluxDB writes it, with the rows `times` of the series `cpu`.
fn msgpack_document(times: Range<i64>, is_partial: bool) -> Vec<u8> {
    let partial = u8::from(is_partial);
    let mut bytes = b"\x81\xa7results\xdd\0\0\0\x01".to_vec();
    bytes.push(0x82 + partial);
    bytes.extend(b"\xacstatement_id\0\xa6series\xdd\0\0\0\x01");
    bytes.push(0x83 + partial);
    bytes.extend(b"\xa4name\xa3cpu\xa7columns\xdd\0\0\0\x02\xa4time\xa1v\xa6values\xdd");
    bytes.extend(((times.end - times.start) as u32).to_be_bytes());

    for time in times {
        bytes.extend(b"\xdd\0\0\0\x02\xd2");
        bytes.extend((time as i32).to_be_bytes());
        bytes.push(0xc0);
    }
    bytes.extend(b"\xa7partial\xc3".repeat(2 * usize::from(is_partial)));
    bytes
}

#[test]
fn large_msgpack_documents_come_in_pieces_and_in_order() {
    let times = 100_000..130_000;
    let rows = chunk("", times.clone().collect(), vec![None; 30_000]);
    let whole = msgpack_document(times, false);
    let chunked = [
        msgpack_document(100_000..114_000, true),
        msgpack_document(114_000..128_000, true),
        msgpack_document(128_000..130_000, false),
    ];

    for (chunk_rows, expected) in [(None, whole), (Some(14_000), chunked.concat())] {
        let mut encoder = MsgpackEncoder::new(EncodeOptions {
            chunk_rows,
            epoch: Epoch::Nanoseconds,
            ..EncodeOptions::default()
        });
        let mut out = Vec::new();

        encoder.begin_statement(0, None, &[], &mut out);
        encoder.write_chunk(&rows, &mut out);
        encoder.end_statement(None, &mut out);
        encoder.finish(&mut out);

        let mut pieces = encoder.take_pieces();
        pieces.push(out);
        assert!(pieces.iter().all(|piece| piece.len() <= 64 << 10));
        assert!(pieces.concat() == expected, "{chunk_rows:?}");
    }
}
