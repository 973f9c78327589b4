//! The secrets in the catalog.

use storage::{Engine, EngineConfig, SchemaChange, Secret, SecretChange, Secrets};

use crate::common::{float, visible_values};
use crate::formats::copy_fixture;

/// The fixture was left by killing the last build without secrets. It has a token, a task and a remote, and one of its
/// two points is only in the WAL.
#[test]
fn format_8_stays_until_the_first_secret() {
    let directory = copy_fixture("format-8");
    let open = || Engine::open(EngineConfig::in_directory(directory.path())).unwrap();
    let format = || {
        let catalog = rocksdb::DB::open_default(directory.path().join("meta")).unwrap();
        catalog.get(b"v").unwrap().unwrap()
    };
    let manifest = || {
        let engine = open();
        assert!(
            visible_values(&engine, "m")
                .into_values()
                .eq([1.0, 2.0].map(float))
        );
        assert_eq!(engine.with_schema(|schema| schema.remotes().count()), 1);
        let manifest = engine.backup(None).unwrap().manifest.clone();
        assert_eq!(
            [
                manifest.organization.tokens.len(),
                manifest.organization.tasks.len()
            ],
            [1, 1]
        );
        manifest
    };
    assert_eq!(manifest().format, 5);
    assert_eq!(format(), b"8");

    let secrets = Secrets::from([("key".to_string(), Secret("value".to_string()))]);
    open()
        .apply_change(&SchemaChange::Secret(SecretChange::Put(secrets.clone())))
        .unwrap();
    assert_eq!(format(), b"9");
    let manifest = manifest();
    assert_eq!(manifest.format, 6);
    assert_eq!(manifest.organization.secrets, Some(secrets));
}
