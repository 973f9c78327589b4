use std::fs;
use std::rc::Rc;

use correction_protocol::{Content, Series};

use super::*;
use crate::batch::{Change, Policy, Value};

const WRITE: StepId = StepId {
    pass: Pass::Write,
    batch: 0,
};

fn batch() -> Batch {
    let contents = [
        Content::Float(-0.0),
        Content::Integer(i64::MIN),
        Content::Unsigned(u64::MAX),
        Content::Boolean(false),
        Content::String("a\n\"°".to_string()),
    ];
    let change = |(time, content): (i64, Content)| {
        let value = |measurement: &str, old, new| Value {
            series: Rc::new(Series {
                measurement: measurement.to_string(),
                tags: [("k".to_string(), "v".to_string())].into(),
            }),
            time,
            field: "f".into(),
            old,
            new,
        };
        Change {
            time,
            points: 1,
            values: vec![
                value("from", Some(content.clone()), None),
                value("to", None, Some(content)),
            ],
        }
    };

    let times = [i64::MAX - 1, i64::MIN + 2, 0, -1, 1];
    Batch {
        policy: Policy {
            name: "p".to_string(),
            id: "1".to_string(),
        },
        changes: times.into_iter().zip(contents).map(change).collect(),
    }
}

/// Writes a plan and one outcome. Returns the bytes, and where the plan ends.
fn write_file(path: &Path) -> (Vec<u8>, usize) {
    let header = Header {
        request: Request {
            database: "d".to_string(),
            statement: "UPDATE \"from\" SET _name = 'to'".to_string(),
            on_conflict: None,
        },
        address: Address {
            url: "http://127.0.0.1:8086/".to_string(),
            unix_socket: None,
        },
    };

    let mut journal = Journal::open(path, true).unwrap();
    journal.begin_plan(header).unwrap();
    journal.add_batch(&batch()).unwrap();
    journal.end_plan(Extent::default()).unwrap();
    let plan_end = journal.end as usize;
    journal.add_outcome(WRITE, Outcome::default()).unwrap();

    (fs::read(path).unwrap(), plan_end)
}

fn open_with(path: &Path, bytes: &[u8]) -> Result<Journal> {
    fs::write(path, bytes).unwrap();
    Journal::open(path, false)
}

#[test]
fn torn_last_record_does_not_count_and_is_replaced_by_the_next() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("undo");
    let (bytes, plan_end) = write_file(&path);

    for length in plan_end..bytes.len() {
        for zeros in [0, 4096] {
            let torn = [&bytes[..length], &vec![0; zeros]].concat();
            let journal = open_with(&path, &torn).unwrap();
            assert!(!journal.runs[0].has_outcome(WRITE), "{length}");
            assert_eq!(journal.batch(0).unwrap(), batch());
        }
    }

    let mut journal = Journal::open(&path, false).unwrap();
    journal.add_outcome(WRITE, Outcome::default()).unwrap();
    assert_eq!(fs::read(&path).unwrap(), bytes);
}

#[test]
fn begun_plan_that_is_cut_short_or_has_a_wrong_byte_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("undo");
    let (bytes, plan_end) = write_file(&path);

    for offset in FIRST_RECORD as usize..plan_end {
        let mut flipped = bytes.clone();
        flipped[offset] ^= 0x10;
        for damaged in [&flipped, &bytes[..offset]] {
            let error = open_with(&path, damaged).err().unwrap();
            assert!(error.to_string().contains("damaged"), "{offset}: {error}");
        }
    }
}

#[test]
fn plan_that_was_never_begun_can_be_replaced_wherever_it_ends() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("undo");
    let (mut bytes, plan_end) = write_file(&path);
    // Until it is sealed, a file has format 1 and no seal.
    bytes[FIRST_RECORD as usize - 5..FIRST_RECORD as usize].copy_from_slice(&[1, 0, 0, 0, 0]);

    for length in 0..=plan_end {
        let journal = open_with(&path, &bytes[..length]).unwrap();
        assert!(!journal.is_begun() && journal.runs.is_empty(), "{length}");
    }
}
