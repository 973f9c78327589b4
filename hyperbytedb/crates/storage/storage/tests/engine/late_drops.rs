//! A node that applies a drop late knows whether it has removed values that the other nodes keep.

use std::path::Path;

use storage::{
    Engine, EngineConfig, PolicyChange, RaftEntry, RaftEntryContent, ReplicationConfig,
    SchemaChange, Version,
};

use crate::common::{batch, float, write};

fn open_node(directory: &Path) -> Engine {
    let config = EngineConfig {
        replication: Some(ReplicationConfig::default()),
        ..EngineConfig::in_directory(directory)
    };
    Engine::open(config).unwrap()
}

fn apply(engine: &Engine, change: &SchemaChange, version: Version) {
    let index = engine.last_applied().index + 1;
    let entry = RaftEntry {
        index,
        term: 1,
        leader: 1,
        request_id: format!("request {index}"),
        version,
        content: RaftEntryContent::Change(change.clone()),
        pins: Vec::new(),
    };
    assert_eq!(engine.apply(&entry).unwrap(), None);
}

fn create_database() -> SchemaChange {
    SchemaChange::CreateDatabase {
        name: "db".into(),
        policy: None,
    }
}

/// A drop of the policy that gets the writes, and the change that creates it again.
fn drops_and_creations() -> [(SchemaChange, SchemaChange); 2] {
    let drop_policy = SchemaChange::DropPolicy {
        database: "db".into(),
        name: "autogen".into(),
    };
    let create_policy = SchemaChange::CreatePolicy {
        database: "db".into(),
        name: "autogen".into(),
        policy: PolicyChange::default(),
    };
    let drop_database = SchemaChange::DropDatabase { name: "db".into() };
    [
        (drop_database, create_database()),
        (drop_policy, create_policy),
    ]
}

/// When a client wrote to the late node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Written {
    BeforeDrop,
    BeforeCreation,
    AfterCreation,
}

#[derive(Debug, Clone, Copy)]
struct Case {
    written: Written,
    is_flushed: bool,
    /// The node gets a snapshot of the schema in place of the two changes.
    is_snapshot: bool,
}

fn all_cases() -> Vec<Case> {
    let mut cases = Vec::new();
    for written in [
        Written::BeforeDrop,
        Written::BeforeCreation,
        Written::AfterCreation,
    ] {
        for (is_flushed, is_snapshot) in [(false, false), (true, false), (false, true)] {
            cases.push(Case {
                written,
                is_flushed,
                is_snapshot,
            });
        }
    }
    cases
}

/// Lets another node apply the changes in time, and `late` only after its write.
fn apply_late(late: &Engine, case: Case, drop: &SchemaChange, creation: Option<&SchemaChange>) {
    let directory = tempfile::tempdir().unwrap();
    let punctual = open_node(directory.path());
    let version = late.next_version();
    apply(late, &create_database(), version);
    apply(&punctual, &create_database(), version);

    let write_if = |moment| {
        if case.written == moment {
            write(late, batch("m", &[("a", 1, &[("v", float(1.0))])]));
        }
    };
    write_if(Written::BeforeDrop);
    let mut changes = vec![(drop, late.next_version())];
    write_if(Written::BeforeCreation);
    changes.extend(creation.map(|change| (change, late.next_version())));
    write_if(Written::AfterCreation);
    if case.is_flushed {
        late.flush().unwrap();
    }

    for (change, version) in changes {
        apply(&punctual, change, version);
        if !case.is_snapshot {
            apply(late, change, version);
        }
    }
    if case.is_snapshot {
        late.install_schema(&punctual.schema_snapshot()).unwrap();
    }
}

#[test]
fn drop_leaves_a_durable_gap_only_if_it_removes_values_of_the_new_policy() {
    for (drop_change, creation) in drops_and_creations() {
        for case in all_cases() {
            let directory = tempfile::tempdir().unwrap();
            let engine = open_node(directory.path());
            apply_late(&engine, case, &drop_change, Some(&creation));
            drop(engine);

            let engine = open_node(directory.path());
            let gaps = engine.gaps();
            let expected_count = usize::from(case.written == Written::AfterCreation);
            assert_eq!(gaps.len(), expected_count, "{drop_change:?}, {case:?}");

            for (end, _) in gaps {
                assert_eq!(end.wal_id, engine.identity().wal_id);
                engine.close_gaps(end);
            }
            assert_eq!(engine.gaps(), []);
        }
    }
}

#[test]
fn drop_under_writes_leaves_no_gap_if_the_name_is_only_created_afterwards() {
    for (drop_change, creation) in drops_and_creations() {
        for case in all_cases() {
            let directory = tempfile::tempdir().unwrap();
            let engine = open_node(directory.path());
            apply_late(&engine, case, &drop_change, None);
            assert_eq!(engine.gaps(), [], "{drop_change:?}, {case:?}");

            apply(&engine, &creation, engine.next_version());
            assert_eq!(engine.gaps(), [], "{drop_change:?}, {case:?}");
        }
    }
}
