//! Bucket ids, tokens and mappings in the catalog.

use std::path::Path;

use storage::{
    Engine, EngineConfig, Mapping, OrganizationChange, ResourceId, SchemaChange, StorageError,
    Token,
};

use crate::common::{float, visible_values};
use crate::formats::copy_fixture;

fn open(directory: &Path) -> Engine {
    Engine::open(EngineConfig::in_directory(directory)).unwrap()
}

fn bucket_id(engine: &Engine) -> ResourceId {
    engine.with_schema(|schema| schema.bucket("db").unwrap().id())
}

fn add_token_and_mapping(engine: &Engine) {
    let token = Token {
        id: ResourceId(1),
        hash: "hash".into(),
        user: "reader".into(),
        is_limited_by_user: false,
        is_active: true,
        description: String::new(),
        permissions: Vec::new(),
        created_ns: 0,
        updated_ns: 0,
    };
    let mapping = Mapping {
        id: ResourceId(2),
        database: "alias".into(),
        policy: "all".into(),
        is_default: true,
        bucket: bucket_id(engine),
    };
    for change in [
        OrganizationChange::PutToken(token),
        OrganizationChange::PutMapping(mapping),
    ] {
        engine
            .apply_change(&SchemaChange::Organization(change))
            .unwrap();
    }
}

fn has_token_and_mapping(engine: &Engine) -> [bool; 2] {
    engine.with_schema(|schema| {
        let token = schema.organization.token(ResourceId(1));
        [
            token.is_some(),
            schema.resolve_names("alias", None).is_some(),
        ]
    })
}

/// The fixture was left by killing the last build without tokens, during a migration. Its database was renamed from
/// `first`. One of its two points is only in the WAL.
#[test]
fn format_6_keeps_its_migration_and_bucket_id_and_takes_a_token() {
    let directory = copy_fixture("format-6");
    let check = |engine: &Engine| {
        assert!(
            visible_values(engine, "m")
                .into_values()
                .eq([1.0, 2.0].map(float))
        );
        engine.with_schema(|schema| {
            assert!(schema.open_migration().is_ok());
            assert!(schema.users[0].privileges.contains_key("db"));
        });
        // Tokens store this id, so no later version may derive another.
        assert_eq!(bucket_id(engine).to_string(), "2ef2b4f714cd31b9");
    };
    let engine = open(directory.path());
    check(&engine);
    engine.install_schema(&engine.schema_snapshot()).unwrap();
    let missing = SchemaChange::Organization(OrganizationChange::DropToken(ResourceId(1)));
    assert!(matches!(
        engine.apply_change(&missing),
        Err(StorageError::Organization(_))
    ));
    drop(engine);

    add_token_and_mapping(&open(directory.path()));
    let engine = open(directory.path());
    check(&engine);
    assert_eq!(has_token_and_mapping(&engine), [true; 2]);
}

#[test]
fn installed_schema_brings_and_removes_tokens_and_mappings() {
    let (directory, other_directory) = (copy_fixture("format-6"), tempfile::tempdir().unwrap());
    let engine = open(directory.path());
    let install = || {
        let json = serde_json::to_vec(&engine.schema_snapshot()).unwrap();
        let other = open(other_directory.path());
        other
            .install_schema(&serde_json::from_slice(&json).unwrap())
            .unwrap();
        let before_restart = has_token_and_mapping(&other);
        drop(other);
        assert_eq!(
            has_token_and_mapping(&open(other_directory.path())),
            before_restart
        );
        before_restart
    };
    add_token_and_mapping(&engine);
    assert_eq!(install(), [true; 2]);
    let drop_user = SchemaChange::DropUser {
        name: "reader".into(),
        keeps_admin: false,
    };
    for change in [drop_user, SchemaChange::DropDatabase { name: "db".into() }] {
        engine.apply_change(&change).unwrap();
    }
    assert_eq!(install(), [false; 2]);
}
