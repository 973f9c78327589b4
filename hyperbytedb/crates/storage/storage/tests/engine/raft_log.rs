//! Applies changes in the order of the Raft log. Each is applied exactly once, even if the node crashes, and the
//! catalog changes together with its Raft index.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicI64;

use storage::{
    BackfillRange, BackfillStep, ContinuousQuery, Engine, EngineConfig, Environment, FileLayout,
    MeasurementScope, PolicyChange, Privilege, RaftEntry, RaftEntryContent, ReplicationConfig,
    Result, SchemaChange, SeriesPredicate, Subscription, Version,
};
use test_support::wait;

use crate::common::{batch, float, manual_clock, visible_values, write};
use crate::crash::FailAfterEffects;

fn open(directory: &Path, effects: i64) -> Result<Engine> {
    let config = EngineConfig {
        replication: Some(ReplicationConfig::default()),
        layout: FileLayout {
            keep_versions: true,
            ..FileLayout::default()
        },
        ..EngineConfig::in_directory(directory)
    };
    let environment = Environment {
        clock: manual_clock(1_700_000_000_000_000_000),
        faults: Arc::new(FailAfterEffects(AtomicI64::new(effects))),
        ..Environment::default()
    };
    Engine::open_with(config, environment)
}

fn string(text: &str) -> String {
    text.to_string()
}

fn all_changes() -> Vec<SchemaChange> {
    let mut changes = creation_changes();
    changes.extend(removal_changes());
    changes
}

fn delete(series: SeriesPredicate) -> SchemaChange {
    SchemaChange::Delete {
        database: string("db"),
        policy: None,
        measurements: MeasurementScope::Match("^m".into()),
        series,
        min_time: 0,
        max_time: 5,
    }
}

fn creation_changes() -> Vec<SchemaChange> {
    let policy = PolicyChange {
        duration_ns: Some(7_200_000_000_000),
        ..PolicyChange::default()
    };
    vec![
        SchemaChange::CreateDatabase {
            name: string("db"),
            policy: None,
        },
        SchemaChange::CreatePolicy {
            database: string("db"),
            name: string("two"),
            policy: policy.clone(),
        },
        SchemaChange::AlterPolicy {
            database: string("db"),
            name: string("two"),
            policy: PolicyChange {
                replication: Some(3),
                ..policy
            },
        },
        SchemaChange::CreateUser {
            name: string("u"),
            hash: string("h"),
            admin: false,
        },
        SchemaChange::SetPassword {
            name: string("u"),
            hash: string("h2"),
            expected_hash: None,
        },
        SchemaChange::Grant {
            user: string("u"),
            database: Some(string("db")),
            privilege: Privilege::All,
        },
        SchemaChange::Revoke {
            keeps_admin: false,
            user: string("u"),
            database: Some(string("db")),
            privilege: Privilege::Read,
        },
        SchemaChange::CreateContinuousQuery {
            database: string("db"),
            query: ContinuousQuery {
                name: string("q"),
                text: string("text"),
                owner: None,
                created: Version::ZERO,
            },
        },
        SchemaChange::Backfill {
            database: string("db"),
            query: string("q"),
            step: BackfillStep::Start {
                range: BackfillRange {
                    from_ns: None,
                    to_ns: 7,
                },
                if_never_run: true,
            },
        },
        SchemaChange::CreateSubscription {
            database: string("db"),
            subscription: Subscription {
                name: string("s"),
                policy: string("two"),
                mode: string("ALL"),
                destinations: vec![string("http://x")],
            },
        },
    ]
}

fn removal_changes() -> Vec<SchemaChange> {
    vec![
        delete(SeriesPredicate::All),
        // Rejected, but counted as applied.
        SchemaChange::CreateUser {
            name: string("u"),
            hash: string("other"),
            admin: true,
        },
        SchemaChange::DropMeasurement {
            database: string("db"),
            name: string("m"),
        },
        SchemaChange::DropContinuousQuery {
            database: string("db"),
            name: string("q"),
        },
        SchemaChange::DropSubscription {
            database: string("db"),
            policy: string("two"),
            name: string("s"),
        },
        delete(SeriesPredicate::Equal("host".into(), "a".into())),
        SchemaChange::DropPolicy {
            database: string("db"),
            name: string("two"),
        },
        SchemaChange::DropUser {
            name: string("u"),
            keeps_admin: false,
        },
        SchemaChange::DropDatabase { name: string("db") },
        SchemaChange::CreateDatabase {
            name: string("db"),
            policy: None,
        },
    ]
}

fn entries() -> Vec<RaftEntry> {
    let entry = |(index, content)| RaftEntry {
        pins: Vec::new(),
        index,
        term: 1,
        leader: 7,
        request_id: format!("request {index}"),
        version: Version(1_700_000_000_000 << 22),
        content,
    };
    let first = [
        RaftEntryContent::Blank,
        RaftEntryContent::ClusterId {
            id: "one".into(),
            replaces: None,
        },
        RaftEntryContent::Membership("1, 2, 3".into()),
    ];
    let changes = all_changes().into_iter().map(RaftEntryContent::Change);
    (1..)
        .zip(first.into_iter().chain(changes))
        .map(entry)
        .collect()
}

/// The part of the schema that the Raft log determines.
fn describe_schema(engine: &Engine) -> String {
    engine.with_schema(|schema| {
        let tombstones = schema.tombstones("db").iter();
        let tombstones: Vec<_> = tombstones
            .map(|entry| {
                let mut tombstone = entry.tombstone.clone();
                // These numbers are local to each node.
                (tombstone.seq, tombstone.wal_position) = (0, 0);
                tombstone
            })
            .collect();
        format!("{:?} {:?} {tombstones:?}", schema.databases, schema.users)
    })
}

#[test]
fn same_entries_produce_the_same_schema_and_are_applied_only_once() {
    let (directory, other_directory) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let engine = open(directory.path(), i64::MAX).unwrap();
    let other = open(other_directory.path(), i64::MAX).unwrap();
    let mut rejected_count = 0;
    for entry in entries() {
        let outcome = engine.apply(&entry).unwrap();
        rejected_count += usize::from(outcome.is_some());
        assert_eq!(engine.last_applied().index, entry.index);
        let expected_schema = describe_schema(&engine);
        // Applying the same entry again changes nothing.
        assert_eq!(engine.apply(&entry).unwrap(), outcome);
        assert_eq!(describe_schema(&engine), expected_schema);
        other.apply(&entry).unwrap();
        assert_eq!(describe_schema(&other), expected_schema);
    }
    assert_eq!(rejected_count, 1);
    let duplicate = RaftEntry {
        pins: Vec::new(),
        index: entries().len() as u64 + 1,
        ..entries().swap_remove(14)
    };
    assert!(
        engine.apply(&duplicate).unwrap().is_some(),
        "the user exists, as before"
    );
    assert_eq!(engine.last_applied().index, duplicate.index);
    assert!(engine.with_schema(|schema| schema.users.is_empty()));
    let applied = engine.last_applied();
    assert_eq!(applied.cluster_id.as_deref(), Some("one"));
    assert_eq!(applied.membership.as_deref(), Some("1, 2, 3"));
    drop(engine);
    assert_eq!(
        open(directory.path(), i64::MAX).unwrap().last_applied(),
        applied
    );
}

/// Nodes run anti-entropy only when their schema indexes are equal. Clients create their database at every start, so
/// such a no-op must not advance the index.
#[test]
fn no_op_statement_keeps_schema_index() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), i64::MAX).unwrap();
    let create = |index| RaftEntry {
        pins: Vec::new(),
        index,
        term: 1,
        leader: 7,
        request_id: format!("request {index}"),
        version: Version::ZERO,
        content: RaftEntryContent::Change(SchemaChange::CreateDatabase {
            name: string("db"),
            policy: None,
        }),
    };
    for index in 1..=3 {
        assert_eq!(engine.apply(&create(index)).unwrap(), None);
        let applied = engine.last_applied();
        assert_eq!((applied.index, applied.schema_index), (index, 1));
    }
    // Backfill steps do not change it either, since their progress would keep interrupting anti-entropy.
    let entries = entries();
    let is_backfill = |entry: &&RaftEntry| {
        matches!(
            entry.content,
            RaftEntryContent::Change(SchemaChange::Backfill { .. })
        )
    };
    let position = entries
        .iter()
        .position(|entry| is_backfill(&entry))
        .unwrap();
    for entry in &entries[3..=position] {
        engine.apply(entry).unwrap();
    }
    let applied = engine.last_applied();
    assert_eq!(applied.schema_index + 1, applied.index);
    let has_one_backfill = |schema: &storage::Schema| schema.databases["db"].backfills.len() == 1;
    assert!(engine.with_schema(has_one_backfill));
}

#[test]
fn entry_is_applied_atomically_despite_a_crash_at_any_step() {
    let entries = entries();
    let mut expected = Vec::new();
    {
        let directory = tempfile::tempdir().unwrap();
        let engine = open(directory.path(), i64::MAX).unwrap();
        expected.push(describe_schema(&engine));
        for entry in &entries {
            engine.apply(entry).unwrap();
            expected.push(describe_schema(&engine));
        }
    }
    for effects in 0.. {
        let directory = tempfile::tempdir().unwrap();
        let mut failed = true;
        if let Ok(engine) = open(directory.path(), effects) {
            failed = entries.iter().any(|entry| engine.apply(entry).is_err());
        }
        let engine = open(directory.path(), i64::MAX).unwrap();
        let index = engine.last_applied().index;
        assert_eq!(
            describe_schema(&engine),
            expected[index as usize],
            "after {effects} effects"
        );
        for entry in &entries {
            engine.apply(entry).unwrap();
        }
        assert_eq!(&describe_schema(&engine), expected.last().unwrap());
        if !failed {
            assert!(effects as usize > entries.len());
            return;
        }
    }
}

#[test]
fn each_write_is_stamped_with_the_current_schema_index() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), i64::MAX).unwrap();
    for entry in &entries()[..6] {
        engine.apply(entry).unwrap();
    }
    write(&engine, batch("m", &[("a", 1, &[("v", float(1.0))])]));
    let local = engine.local_entries(0, 1000).unwrap();
    let index = u64::from_le_bytes(local.entries[0].1[43..51].try_into().unwrap());
    assert_eq!(index, 6);
    // A later delete in the Raft log hides earlier writes.
    for entry in &entries()[6..14] {
        engine.apply(entry).unwrap();
    }
    assert_eq!(visible_values(&engine, "m").len(), 0);
}

#[test]
fn installed_snapshot_reproduces_schema_exactly() {
    let entries = entries();
    for (behind_index, ahead_index) in [(0, 14), (3, 14), (8, 17), (14, 23), (17, 23)] {
        let (directory, other_directory) =
            (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let engine = open(directory.path(), i64::MAX).unwrap();
        let mut other = open(other_directory.path(), i64::MAX).unwrap();
        entries[..ahead_index]
            .iter()
            .for_each(|entry| drop(engine.apply(entry).unwrap()));
        entries[..behind_index]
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
            let other_bytes = serde_json::to_vec(&other.schema_snapshot()).unwrap();
            assert_eq!(other_bytes, bytes, "from {behind_index} to {ahead_index}");
            drop(other);
            other = open(other_directory.path(), i64::MAX).unwrap();
        }
        if (behind_index, ahead_index) == (8, 17) {
            assert_eq!(
                visible_values(&other, "m").len(),
                0,
                "hidden by a delete in the snapshot"
            );
            assert_eq!(visible_values(&other, "n").len(), 1);
        }
        if (behind_index, ahead_index) == (14, 23) {
            assert_eq!(
                visible_values(&other, "n").len(),
                0,
                "written to the dropped database"
            );
        }
        for entry in &entries[ahead_index..] {
            engine.apply(entry).unwrap();
            other.apply(entry).unwrap();
        }
        assert_eq!(describe_schema(&other), describe_schema(&engine));
    }
}

/// A replicated entry waits until its Raft index is published, and is discarded if its database does not exist then.
/// The index must therefore not be published before the change is visible.
#[test]
fn applied_index_is_published_after_change_is_visible() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), i64::MAX).unwrap();
    let applied_index = engine.watch_applied();
    std::thread::scope(|scope| {
        engine.with_schema(|_schema| {
            scope.spawn(|| {
                entries()[..4]
                    .iter()
                    .for_each(|entry| drop(engine.apply(entry)));
            });
            // The catalog contains the change, but the schema cannot change while this thread reads it.
            wait::until_true("the change is in the catalog", || {
                engine.last_applied().index >= 4
            });
            let is_announced = || (*applied_index.borrow() >= 4).then_some(());
            let early = wait::within(std::time::Duration::from_millis(100), is_announced);
            assert!(early.is_none(), "its database is not there yet");
        });
    });
    assert_eq!(*applied_index.borrow(), 4);
    assert!(engine.with_schema(|schema| schema.database("db").is_ok()));
}
