//! Applies changes in the order of the Raft log. Each is applied exactly once, whatever stops the node, and the
//! catalog changes together with its Raft index.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicI64;

use storage::{
    BackfillRange, BackfillStep, Change, ContinuousQuery, Engine, EngineConfig, Environment,
    FeedConfig, FileLayout, MeasurementScope, OrderedContent, OrderedEntry, PolicyChange,
    Privilege, Result, SeriesPredicate, Subscription, Version,
};

use crate::common::{batch, float, hand_clock, seen, write};
use crate::crash::StopAfter;

fn open(directory: &Path, effects: i64) -> Result<Engine> {
    let config = EngineConfig {
        feed: Some(FeedConfig::default()),
        layout: FileLayout {
            keep_versions: true,
            ..FileLayout::default()
        },
        ..EngineConfig::in_directory(directory)
    };
    let environment = Environment {
        clock: hand_clock(1_700_000_000_000_000_000),
        faults: Arc::new(StopAfter(AtomicI64::new(effects))),
        ..Environment::default()
    };
    Engine::open_with(config, environment)
}

fn name(name: &str) -> String {
    name.to_string()
}

fn changes() -> Vec<Change> {
    let mut changes = of_databases();
    changes.extend(of_what_is_in_them());
    changes
}

fn delete(series: SeriesPredicate) -> Change {
    Change::Delete {
        database: name("db"),
        policy: None,
        measurements: MeasurementScope::Match("^m".into()),
        series,
        min_time: 0,
        max_time: 5,
    }
}

fn of_databases() -> Vec<Change> {
    let policy = PolicyChange {
        duration_ns: Some(7_200_000_000_000),
        ..PolicyChange::default()
    };
    vec![
        Change::CreateDatabase {
            name: name("db"),
            policy: None,
        },
        Change::CreatePolicy {
            database: name("db"),
            name: name("two"),
            policy: policy.clone(),
        },
        Change::AlterPolicy {
            database: name("db"),
            name: name("two"),
            policy: PolicyChange {
                replication: Some(3),
                ..policy
            },
        },
        Change::CreateUser {
            name: name("u"),
            hash: name("h"),
            admin: false,
        },
        Change::SetPassword {
            name: name("u"),
            hash: name("h2"),
            instead_of: None,
        },
        Change::Grant {
            user: name("u"),
            database: Some(name("db")),
            privilege: Privilege::All,
        },
        Change::Revoke {
            user: name("u"),
            database: Some(name("db")),
            privilege: Privilege::Read,
        },
        Change::CreateContinuousQuery {
            database: name("db"),
            query: ContinuousQuery {
                name: name("q"),
                text: name("text"),
                owner: None,
                created: Version::ZERO,
            },
        },
        Change::Backfill {
            database: name("db"),
            query: name("q"),
            step: BackfillStep::Start {
                range: BackfillRange {
                    from_ns: None,
                    to_ns: 7,
                },
                only_first: true,
            },
        },
        Change::CreateSubscription {
            database: name("db"),
            subscription: Subscription {
                name: name("s"),
                policy: name("two"),
                mode: name("ALL"),
                destinations: vec![name("http://x")],
            },
        },
    ]
}

fn of_what_is_in_them() -> Vec<Change> {
    vec![
        delete(SeriesPredicate::All),
        // Rejected, but counted as applied.
        Change::CreateUser {
            name: name("u"),
            hash: name("other"),
            admin: true,
        },
        Change::DropMeasurement {
            database: name("db"),
            name: name("m"),
        },
        Change::DropContinuousQuery {
            database: name("db"),
            name: name("q"),
        },
        Change::DropSubscription {
            database: name("db"),
            policy: name("two"),
            name: name("s"),
        },
        delete(SeriesPredicate::Equal("host".into(), "a".into())),
        Change::DropPolicy {
            database: name("db"),
            name: name("two"),
        },
        Change::DropUser { name: name("u") },
        Change::DropDatabase { name: name("db") },
        Change::CreateDatabase {
            name: name("db"),
            policy: None,
        },
    ]
}

fn entries() -> Vec<OrderedEntry> {
    let entry = |(index, content)| OrderedEntry {
        pins: Vec::new(),
        index,
        term: 1,
        leader: 7,
        request_id: format!("request {index}"),
        version: Version(1_700_000_000_000 << 22),
        content,
    };
    let first = [
        OrderedContent::Blank,
        OrderedContent::ClusterId {
            id: "one".into(),
            replaces: None,
        },
        OrderedContent::Membership("1, 2, 3".into()),
    ];
    let changes = changes().into_iter().map(OrderedContent::Change);
    (1..)
        .zip(first.into_iter().chain(changes))
        .map(entry)
        .collect()
}

/// The part of the schema that the Raft log determines.
fn schema(engine: &Engine) -> String {
    engine.with_schema(|schema| {
        let stones = schema.tombstones("db").iter();
        let stones: Vec<_> = stones
            .map(|stone| {
                let mut tombstone = stone.tombstone.clone();
                // These numbers belong to this node alone.
                (tombstone.seq, tombstone.log_position) = (0, 0);
                tombstone
            })
            .collect();
        format!("{:?} {:?} {stones:?}", schema.databases, schema.users)
    })
}

#[test]
fn the_same_order_makes_the_same_schema_and_each_entry_counts_once() {
    let (here, there) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let engine = open(here.path(), i64::MAX).unwrap();
    let other = open(there.path(), i64::MAX).unwrap();
    let mut refused = 0;
    for entry in entries() {
        let outcome = engine.apply(&entry).unwrap();
        refused += usize::from(outcome.is_some());
        assert_eq!(engine.applied().index, entry.index);
        let shown = schema(&engine);
        // Repeats the request, at its own position and at another one.
        assert_eq!(engine.apply(&entry).unwrap(), outcome);
        assert_eq!(schema(&engine), shown);
        other.apply(&entry).unwrap();
        assert_eq!(schema(&other), shown);
    }
    assert_eq!(refused, 1);
    let again = OrderedEntry {
        pins: Vec::new(),
        index: entries().len() as u64 + 1,
        ..entries().swap_remove(14)
    };
    assert!(
        engine.apply(&again).unwrap().is_some(),
        "the user exists, as before"
    );
    assert_eq!(engine.applied().index, again.index);
    assert!(engine.with_schema(|schema| schema.users.is_empty()));
    let applied = engine.applied();
    assert_eq!(applied.cluster_id.as_deref(), Some("one"));
    assert_eq!(applied.membership.as_deref(), Some("1, 2, 3"));
    drop(engine);
    assert_eq!(open(here.path(), i64::MAX).unwrap().applied(), applied);
}

/// Clients create their database at each start, and nodes only compare their data if they have the same schema index.
#[test]
fn a_statement_that_changes_nothing_leaves_the_schema_index() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), i64::MAX).unwrap();
    let create = |index| OrderedEntry {
        pins: Vec::new(),
        index,
        term: 1,
        leader: 7,
        request_id: format!("request {index}"),
        version: Version::ZERO,
        content: OrderedContent::Change(Change::CreateDatabase {
            name: name("db"),
            policy: None,
        }),
    };
    for index in 1..=3 {
        assert_eq!(engine.apply(&create(index)).unwrap(), None);
        let applied = engine.applied();
        assert_eq!((applied.index, applied.schema_index), (index, 1));
    }
    // Its progress would interrupt comparisons again and again.
    let entries = entries();
    let backfill = |entry: &&OrderedEntry| {
        matches!(
            entry.content,
            OrderedContent::Change(Change::Backfill { .. })
        )
    };
    let place = entries.iter().position(|entry| backfill(&entry)).unwrap();
    for entry in &entries[3..=place] {
        engine.apply(entry).unwrap();
    }
    let applied = engine.applied();
    assert_eq!(applied.schema_index + 1, applied.index);
    let has_one = |schema: &storage::Schema| schema.databases["db"].backfills.len() == 1;
    assert!(engine.with_schema(has_one));
}

#[test]
fn a_stop_before_any_effect_leaves_an_entry_whole_or_undone() {
    let entries = entries();
    let mut wanted = Vec::new();
    {
        let directory = tempfile::tempdir().unwrap();
        let engine = open(directory.path(), i64::MAX).unwrap();
        wanted.push(schema(&engine));
        for entry in &entries {
            engine.apply(entry).unwrap();
            wanted.push(schema(&engine));
        }
    }
    for effects in 0.. {
        let directory = tempfile::tempdir().unwrap();
        let mut failed = true;
        if let Ok(engine) = open(directory.path(), effects) {
            failed = entries.iter().any(|entry| engine.apply(entry).is_err());
        }
        let engine = open(directory.path(), i64::MAX).unwrap();
        let index = engine.applied().index;
        assert_eq!(
            schema(&engine),
            wanted[index as usize],
            "after {effects} effects"
        );
        for entry in &entries {
            engine.apply(entry).unwrap();
        }
        assert_eq!(&schema(&engine), wanted.last().unwrap());
        if !failed {
            assert!(effects as usize > entries.len());
            return;
        }
    }
}

#[test]
fn writes_carry_the_schema_index_that_they_were_taken_under() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), i64::MAX).unwrap();
    for entry in &entries()[..6] {
        engine.apply(entry).unwrap();
    }
    write(&engine, batch("m", &[("a", 1, &[("v", float(1.0))])]));
    let own = engine.own_entries(0, 1000).unwrap();
    let index = u64::from_le_bytes(own.entries[0].1[43..51].try_into().unwrap());
    assert_eq!(index, 6);
    // A later delete in the Raft log hides earlier writes.
    for entry in &entries()[6..14] {
        engine.apply(entry).unwrap();
    }
    assert_eq!(seen(&engine, "m").len(), 0);
}

#[test]
fn a_node_that_takes_a_snapshot_has_the_schema_byte_for_byte() {
    let entries = entries();
    for (behind, ahead) in [(0, 14), (3, 14), (8, 17), (14, 23), (17, 23)] {
        let (here, there) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let engine = open(here.path(), i64::MAX).unwrap();
        let mut other = open(there.path(), i64::MAX).unwrap();
        entries[..ahead]
            .iter()
            .for_each(|entry| drop(engine.apply(entry).unwrap()));
        entries[..behind]
            .iter()
            .for_each(|entry| drop(other.apply(entry).unwrap()));
        if other.with_schema(|schema| schema.database("db").is_ok()) {
            write(&other, batch("m", &[("a", 1, &[("v", float(1.0))])]));
            write(&other, batch("n", &[("a", 9, &[("v", float(1.0))])]));
        }
        let bytes = serde_json::to_vec(&engine.schema_snapshot()).unwrap();
        let snapshot: storage::SchemaSnapshot = serde_json::from_slice(&bytes).unwrap();
        other.install_schema(&snapshot).unwrap();
        for _restart in 0..2 {
            let own = serde_json::to_vec(&other.schema_snapshot()).unwrap();
            assert_eq!(own, bytes, "from {behind} to {ahead}");
            drop(other);
            other = open(there.path(), i64::MAX).unwrap();
        }
        if (behind, ahead) == (8, 17) {
            assert_eq!(seen(&other, "m").len(), 0, "deleted by what it had missed");
            assert_eq!(seen(&other, "n").len(), 1);
        }
        if (behind, ahead) == (14, 23) {
            assert_eq!(
                seen(&other, "n").len(),
                0,
                "written to the dropped database"
            );
        }
        for entry in &entries[ahead..] {
            engine.apply(entry).unwrap();
            other.apply(entry).unwrap();
        }
        assert_eq!(schema(&other), schema(&engine));
    }
}

/// Entries of other nodes wait for a Raft index, and are left out if their database does not exist there.
#[test]
fn a_place_in_the_order_is_told_when_its_change_is_seen_not_before() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), i64::MAX).unwrap();
    let told = engine.watch_applied();
    std::thread::scope(|scope| {
        engine.with_schema(|_looks| {
            scope.spawn(|| {
                entries()[..4]
                    .iter()
                    .for_each(|entry| drop(engine.apply(entry)))
            });
            // The catalog contains the change, but the schema cannot change while this thread reads it.
            while engine.applied().index < 4 {
                std::thread::yield_now();
            }
            let until = std::time::Instant::now() + std::time::Duration::from_millis(100);
            while std::time::Instant::now() < until {
                assert!(*told.borrow() < 4, "its database is not there yet");
            }
        });
    });
    assert_eq!(*told.borrow(), 4);
    assert!(engine.with_schema(|schema| schema.database("db").is_ok()));
}
