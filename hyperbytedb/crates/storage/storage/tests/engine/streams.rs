//! What a replication stream reads, and what the engine keeps for it.

use std::collections::BTreeMap;
use std::path::Path;

use storage::{
    Engine, EngineConfig, PolicyChange, RefusedSpan, RefusedSpans, Remote, RemoteBucket,
    ResourceId, SchemaChange, Secret, Stream, StreamChange, StreamDefinition, StreamProgress,
    StreamReader, StreamRepeat, TimeSpan, Unsent, Version,
};
use test_support::random::SeededRng;

use crate::change_helpers::ApplyChanges;
use crate::common::{ManualClocks, Value, batch, float, open, visible_values, write};
use crate::formats::copy_fixture;

const HOUR: i64 = 3_600_000_000_000;
const DAY: i64 = 24 * HOUR;
const ID: ResourceId = ResourceId(7);

fn change(engine: &Engine, change: StreamChange) {
    engine.apply_change(&SchemaChange::Stream(change)).unwrap();
}

fn create_stream(engine: &Engine, sends_history: bool) {
    let (name, description) = ("far".to_string(), String::new());
    let definition = StreamDefinition {
        name: name.clone(),
        description: description.clone(),
        remote: ID,
        bucket: engine.with_schema(|schema| schema.bucket("db").unwrap().id()),
        remote_bucket: RemoteBucket::Id(ID),
        queue_bytes_max: 0,
        age_ns_max: 2 * DAY,
        drops_refused: false,
    };
    let (url, token) = (String::new(), Secret::default());
    change(
        engine,
        StreamChange::PutRemote(Remote {
            id: ID,
            name,
            description,
            url,
            token,
            organization: None,
            allows_insecure_tls: false,
        }),
    );
    change(
        engine,
        StreamChange::Create {
            id: ID,
            definition,
            sends_history,
        },
    );
}

fn stream(engine: &Engine) -> Stream {
    engine.with_schema(|schema| schema.streams().next().unwrap().0.clone())
}

/// The text of each value by series, time and field.
type Values = BTreeMap<(String, i64, String), String>;

/// Takes at most `limit` points, and returns whether the pass has ended.
fn read(
    engine: &Engine,
    reader: &mut StreamReader,
    cursor: Version,
    mut limit: usize,
    values: &mut Values,
) -> bool {
    let stream = stream(engine);
    let unsent = Unsent {
        times: TimeSpan::new(stream.progress.first_time_ns, i64::MAX),
        ..Unsent::new(stream.definition.bucket, cursor)
    };
    let mut visit = |_: &str, points: &points::Table| {
        let taken = points.times.len().min(limit);
        limit -= taken;
        for row in 0..taken {
            let mut line = Vec::new();
            points.write_row(row, &mut line).unwrap();
            let line = String::from_utf8(line).unwrap();
            let parts: Vec<_> = line.split(' ').collect();
            for (field, value) in parts[1]
                .split(',')
                .map(|field| field.split_once('=').unwrap())
            {
                values.insert(
                    (parts[0].to_string(), points.times[row], field.to_string()),
                    value.to_string(),
                );
            }
        }
        taken
    };
    reader.read(engine, unsent, u64::MAX, &mut visit).unwrap()
}

fn read_all(engine: &Engine, reader: &mut StreamReader, cursor: Version) -> Values {
    let mut values = Values::new();
    assert!(read(engine, reader, cursor, usize::MAX, &mut values));
    values
}

#[test]
fn interrupted_passes_deliver_the_latest_values_and_none_from_before_the_stream() {
    for seed in 0..8 {
        let (directory, mut rng) = (tempfile::tempdir().unwrap(), SeededRng::new(seed));
        let engine = open(directory.path(), |_| {});
        let (mut model, mut delivered) = (Values::new(), Values::new());
        write(
            &engine,
            batch("m0", &[("h0", 0, &[("before", Value::Int(0))])]),
        );
        create_stream(&engine, false);
        let (mut reader, mut progress) = (StreamReader::default(), stream(&engine).progress);
        let mut end = engine.write_position().1;
        for step in 0..400 {
            match rng.below(20) {
                0 => engine.flush().unwrap(),
                1 => engine.compact(None).unwrap(),
                // A restart forgets the marks.
                2 => {
                    let position = reader.position.take();
                    reader = StreamReader::default();
                    reader.position = position;
                }
                3..=9 => {
                    if read(
                        &engine,
                        &mut reader,
                        progress.cursor,
                        rng.below(9),
                        &mut delivered,
                    ) {
                        progress.advance(end);
                        change(
                            &engine,
                            StreamChange::Progress {
                                id: ID,
                                revision: 0,
                                progress: Box::new(progress.clone()),
                            },
                        );
                        // A silent member holds the cursor back.
                        end = if rng.below(3) == 0 {
                            end
                        } else {
                            engine.write_position().1
                        };
                    }
                }
                _ => {
                    let [measurement, host, field] =
                        ["m", "h", "f"].map(|kind| format!("{kind}{}", rng.below(2)));
                    let time = rng.below(25) as i64 * DAY + rng.below(2) as i64;
                    write(
                        &engine,
                        batch(
                            &measurement,
                            &[(&host, time, &[(&field, Value::Int(step))])],
                        ),
                    );
                    model.insert(
                        (format!("{measurement},host={host}"), time, field),
                        format!("{step}i"),
                    );
                }
            }
        }
        for _ in 0..2 {
            assert!(read(
                &engine,
                &mut reader,
                progress.cursor,
                usize::MAX,
                &mut delivered
            ));
        }
        assert_eq!(delivered, model, "seed {seed}");
        assert!(read_all(&engine, &mut reader, progress.cursor).is_empty());
    }
}

fn store_progress(engine: &Engine, progress: StreamProgress) {
    let progress = Box::new(progress);
    change(
        engine,
        StreamChange::Progress {
            id: ID,
            revision: 0,
            progress,
        },
    );
}

fn set_duration(engine: &Engine, duration_ns: i64) {
    let policy = PolicyChange {
        duration_ns: Some(duration_ns),
        shard_duration_ns: Some(HOUR),
        ..PolicyChange::default()
    };
    engine.alter_policy("db", "autogen", &policy).unwrap();
}

fn open_with_clocks(directory: &Path, clocks: &ManualClocks) -> Engine {
    Engine::open_with(EngineConfig::in_directory(directory), clocks.environment()).unwrap()
}

fn write_at(engine: &Engine, host: &str, time: i64) {
    write(engine, batch("m", &[(host, time, &[("v", float(1.0))])]));
}

/// The series that a stream from version zero would read after retention has run.
fn series_after_expiry(engine: &Engine) -> Vec<String> {
    engine.flush().unwrap();
    engine.compact(None).unwrap();
    engine.expire().unwrap();
    let values = read_all(engine, &mut StreamReader::default(), Version::ZERO);
    values.into_keys().map(|(series, ..)| series).collect()
}

fn bytes_on_disk(engine: &Engine) -> u64 {
    engine.unsent_bytes(Unsent::new(stream(engine).definition.bucket, Version::ZERO))
}

#[test]
fn expired_points_stay_until_the_stream_has_sent_or_counted_them_and_are_no_part_of_a_later_history()
 {
    type Release = fn(&Engine, StreamProgress);
    let releases: [Release; 3] = [
        |engine, mut progress| {
            progress.advance(engine.write_position().1);
            store_progress(engine, progress);
        },
        |engine, mut progress| {
            progress.first_time_ns = engine.now_ns() - HOUR;
            store_progress(engine, progress);
        },
        |engine, mut progress| {
            progress.first_time_ns = engine.now_ns() - HOUR;
            engine.set_local_expiry(ID, Some(progress));
        },
    ];
    for release in releases {
        let directory = tempfile::tempdir().unwrap();
        let clocks = ManualClocks::new(20_000 * DAY);
        let engine = open_with_clocks(directory.path(), &clocks);
        engine.create_database("db", None).unwrap();
        set_duration(&engine, HOUR);
        write_at(&engine, "expired", clocks.now());
        clocks.advance(2 * HOUR);
        write_at(&engine, "history", clocks.now());
        create_stream(&engine, true);
        write_at(&engine, "new", clocks.now());

        clocks.advance(30 * DAY);
        assert_eq!(
            series_after_expiry(&engine),
            ["m,host=history", "m,host=new"]
        );
        assert!(visible_values(&engine, "m").is_empty());

        release(&engine, stream(&engine).progress);
        engine.expire().unwrap();
        assert_eq!(bytes_on_disk(&engine), 0);
    }
}

#[test]
fn shorter_policy_removes_no_unsent_point_but_those_from_before_the_stream() {
    let directory = tempfile::tempdir().unwrap();
    let clocks = ManualClocks::new(20_000 * DAY);
    let engine = open_with_clocks(directory.path(), &clocks);
    engine.create_database("db", None).unwrap();
    set_duration(&engine, 30 * DAY);
    write_at(&engine, "before", clocks.now() - 25 * DAY);
    engine.flush().unwrap();
    create_stream(&engine, false);
    write_at(&engine, "unsent", clocks.now() - 10 * DAY);
    engine.flush().unwrap();

    set_duration(&engine, DAY);
    engine.expire().unwrap();
    assert_eq!(series_after_expiry(&engine), ["m,host=unsent"]);
}

#[test]
fn expired_point_below_the_cursor_stays_only_while_a_repeat_covers_it_and_has_not_given_it_up() {
    const TIME_NS: i64 = 19_990 * DAY;
    for (measurement, span_ns, first_time_ns, stays) in [
        (Some("m"), TIME_NS, i64::MIN, true),
        (None, TIME_NS, i64::MIN, true),
        (Some("other"), TIME_NS, i64::MIN, false),
        (Some("m"), TIME_NS - DAY, i64::MIN, false),
        (Some("m"), TIME_NS, TIME_NS + 1, false),
    ] {
        let directory = tempfile::tempdir().unwrap();
        let engine = open_with_clocks(directory.path(), &ManualClocks::new(20_000 * DAY));
        engine.create_database("db", None).unwrap();
        set_duration(&engine, 30 * DAY);
        create_stream(&engine, false);
        write_at(&engine, "refused", TIME_NS);
        engine.flush().unwrap();

        let mut spans = RefusedSpans::default();
        spans.add(RefusedSpan {
            measurement: measurement.map(str::to_string),
            times: TimeSpan::new(span_ns, span_ns),
        });
        let mut progress = stream(&engine).progress;
        progress.repeat = Some(StreamRepeat {
            cursor: progress.cursor,
            spans,
            position: None,
        });
        progress.advance(engine.write_position().1);
        progress.first_time_ns = first_time_ns;
        store_progress(&engine, progress);

        set_duration(&engine, DAY);
        engine.expire().unwrap();
        assert_eq!(
            bytes_on_disk(&engine) > 0,
            stays,
            "{measurement:?} {span_ns}"
        );
    }
}

#[test]
fn reader_keeps_its_batches_within_the_given_size() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| {});
    let hosts: Vec<_> = (0..2000).map(|number| format!("h{number}")).collect();
    let fields = [("v", float(1.0))];
    let rows: Vec<_> = hosts
        .iter()
        .map(|host| (host.as_str(), 0, &fields[..]))
        .collect();
    write(&engine, batch("m", &rows));
    create_stream(&engine, true);

    let mut sizes = Vec::new();
    let mut visit = |_: &str, points: &points::Table| {
        sizes.push(points.times.len());
        points.times.len()
    };
    let unsent = Unsent::new(stream(&engine).definition.bucket, Version::ZERO);
    StreamReader::default()
        .read(&engine, unsent, 8 << 10, &mut visit)
        .unwrap();

    assert_eq!(sizes.iter().sum::<usize>(), 2000);
    assert!(sizes.iter().all(|size| *size <= 1024), "{sizes:?}");
}

#[test]
fn version_after_a_restart_with_a_slow_clock_exceeds_the_last_promise_only_if_there_is_a_stream() {
    for has_stream in [true, false] {
        let directory = tempfile::tempdir().unwrap();
        let clocks = ManualClocks::new(20_000 * DAY);
        let engine = open_with_clocks(directory.path(), &clocks);
        engine.create_database("db", None).unwrap();
        if has_stream {
            create_stream(&engine, false);
        }
        clocks.advance(HOUR);
        let (_, earlier) = engine.promise_write_position();
        clocks.advance(1_000_000_000);
        let (_, promised) = engine.promise_write_position();
        assert!(promised > earlier);
        drop(engine);

        let engine = open_with_clocks(directory.path(), &ManualClocks::new(20_000 * DAY));
        assert_eq!(engine.next_version() > promised, has_stream);
        assert_eq!(engine.time_until_version_ceiling().is_zero(), !has_stream);
    }
}

/// The fixture was left by killing the last build without streams. It has a token and a task, and one of its two points
/// is only in the WAL.
#[test]
fn format_7_keeps_its_token_and_task_and_streams_its_points() {
    let directory = copy_fixture("format-7");
    let open = |directory: &Path| Engine::open(EngineConfig::in_directory(directory)).unwrap();
    let check = |engine: &Engine| {
        assert!(
            visible_values(engine, "m")
                .into_values()
                .eq([1.0, 2.0].map(float))
        );
        engine.with_schema(|schema| {
            assert_eq!(
                [
                    schema.organization.tokens.len(),
                    schema.organization.tasks.len()
                ],
                [1, 1]
            )
        });
    };
    check(&open(directory.path()));
    create_stream(&open(directory.path()), true);
    let engine = open(directory.path());
    check(&engine);
    assert_eq!(
        read_all(
            &engine,
            &mut StreamReader::default(),
            stream(&engine).progress.cursor
        )
        .len(),
        2
    );
}

#[test]
fn write_after_a_restart_with_an_earlier_clock_lies_above_the_cursor() {
    let directory = tempfile::tempdir().unwrap();
    let open_at = |now_ns| {
        Engine::open_with(
            EngineConfig::in_directory(directory.path()),
            ManualClocks::new(now_ns).environment(),
        )
        .unwrap()
    };
    let engine = open_at(20_000 * DAY);
    engine.create_database("db", None).unwrap();
    create_stream(&engine, false);
    let cursor = stream(&engine).progress.cursor;
    drop(engine);
    let engine = open_at(20_000 * DAY + 2 * HOUR);
    let mut progress = Box::new(stream(&engine).progress);
    progress.advance(engine.write_position().1);
    change(
        &engine,
        StreamChange::Progress {
            id: ID,
            revision: 0,
            progress,
        },
    );
    drop(engine);
    let engine = open_at(20_000 * DAY + HOUR);
    write(&engine, batch("m", &[("a", 1, &[("v", float(1.0))])]));
    assert!(stream(&engine).progress.cursor > cursor);
    assert_eq!(
        read_all(
            &engine,
            &mut StreamReader::default(),
            stream(&engine).progress.cursor
        )
        .len(),
        1
    );
}
