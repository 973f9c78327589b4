//! Every way to read, on the shapes of data that take the most memory.

use process_tests::{Client, Node, Sandbox, random, setting};

use super::load::DATABASE;
use super::queries::{QUERY_TIMEOUT, quiet_sandbox};
use super::readers::{READERS, Reader};
use super::shapes::{Expected, Points, SHAPES, Shape};

const LIMIT_MIB: u64 = 16;
/// What docs/reference/sizing.md allows beyond twice the limit.
const ALLOWANCE_MIB: u64 = 16;
const LIMIT_KEY: &str = "query.memory_max_mb";
/// A measurement with one point, whose read loads the code and starts the threads.
const WARM_UP: &str = "warm_up";

/// The data, the limit and the allowance shrink together, so that a read of everything at once fails at each size.
/// Sparse fields keep their size: they need the whole allowance for the buffers of their many columns.
fn scaled(shape: Shape, full_size: u64) -> u64 {
    if shape == Shape::SparseFields {
        return full_size;
    }

    setting::size(full_size / 2, full_size)
}

fn start_with(sandbox: &Sandbox, points: &[Points]) -> Node {
    let node = sandbox.start();
    let client = node.client();
    client.run(&format!("CREATE DATABASE {DATABASE}"));
    client.write(
        DATABASE,
        &format!("{WARM_UP},host=a value=1,message=\"a\" 0"),
    );
    for points in points {
        points.write_bodies(|body| client.write(DATABASE, body));
    }
    node
}

/// Returns what is wrong with one read, if anything.
fn check_read(
    sandbox: &Sandbox,
    reader: Reader,
    points: Points,
    expected: &Expected,
) -> Option<String> {
    // A process's peak never falls, so each read gets a new one.
    let node = sandbox.start();
    let client = Client::with_timeout(node.url(), QUERY_TIMEOUT);
    reader.read(&client, WARM_UP, points.shape).unwrap();

    let before_mib = node.resident_bytes() >> 20;
    let result = reader.read(&client, points.shape.measurement(), points.shape);
    let growth_mib = node.peak_mib().saturating_sub(before_mib);
    // Unlike a stop, this leaves the repeated points in the memtable.
    node.kill();

    let report = format!("{growth_mib} MiB: {reader:?} of {points:?}: {result:?}");
    eprintln!("{report}");
    let is_right = match result {
        Ok(digest) => digest == expected.of(reader.selection()),
        Err(error) => reader.has_too_large_result(points.shape) && error.contains(LIMIT_KEY),
    };
    (!is_right || growth_mib > scaled(points.shape, 2 * LIMIT_MIB + ALLOWANCE_MIB))
        .then_some(report)
}

/// Returns what is wrong with the reads of one shape, first without and then with repeated points.
fn check_shape(shape: Shape, seed: u64) -> Vec<String> {
    let mut points = Points {
        shape,
        seed,
        size_percent: scaled(shape, 100),
        has_repeats: false,
    };
    // One file, as after a compaction.
    let mut sandbox = quiet_sandbox().with("flush", "wal_size_threshold_mb", "256");
    start_with(&sandbox, &[points]).stop();
    sandbox.unset("flush", "wal_size_threshold_mb");
    sandbox.set("server", "memory_mb", "256");
    sandbox.set(
        "query",
        "memory_max_mb",
        &scaled(shape, LIMIT_MIB).to_string(),
    );
    sandbox.set("sql", "enabled", "true");
    sandbox.set("sql", "memory_max_mb", "1024");

    let mut failures = Vec::new();
    for has_repeats in [false, true] {
        if has_repeats {
            let node = sandbox.start();
            node.client().write(DATABASE, &points.repeated_body());
            node.kill();
        }

        let expected = points.expected();
        let readers = READERS.into_iter().filter(|reader| reader.can_read(shape));
        failures
            .extend(readers.filter_map(|reader| check_read(&sandbox, reader, points, &expected)));
    }
    failures
}

#[test]
fn every_read_of_every_shape_takes_at_most_twice_the_limit_and_the_allowance_measured() {
    let seed = random::seed();

    // Each shape has a node of its own, since one read keeps only one processor busy.
    let failures: Vec<String> = std::thread::scope(|scope| {
        SHAPES
            .map(|shape| scope.spawn(move || check_shape(shape, seed)))
            .into_iter()
            .flat_map(|thread| thread.join().unwrap())
            .collect()
    });
    assert!(failures.is_empty(), "{failures:#?}");
}

#[test]
fn remote_read_whose_response_exceeds_the_limit_is_refused_with_the_key() {
    let shape = Shape::LongSeries;
    let points = Points {
        shape,
        seed: random::seed(),
        size_percent: 100,
        has_repeats: false,
    };
    let sandbox = quiet_sandbox().with("query", "memory_max_mb", "2");
    let node = start_with(&sandbox, &[points]);

    let result = Reader::RemoteRead.read(node.client(), shape.measurement(), shape);

    assert!(
        result
            .as_ref()
            .is_err_and(|error| error.contains(LIMIT_KEY)),
        "{result:?}"
    );
    assert_eq!(
        Reader::RemoteRead
            .read(node.client(), WARM_UP, shape)
            .unwrap()
            .count,
        1
    );
}
