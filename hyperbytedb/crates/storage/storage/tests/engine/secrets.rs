//! The secrets in the catalog.

use storage::{Engine, EngineConfig, SchemaChange, Secret, SecretChange, Secrets};

use crate::common::{float, visible_values};
use crate::formats::copy_fixture;

/// The fixture was left by killing the last build without secrets. It has a token, a task and a remote, and one of its
/// two points is only in the WAL.
#[test]
fn format_8_keeps_its_token_task_and_remote_and_takes_a_secret() {
    let directory = copy_fixture("format-8");
    let open = || Engine::open(EngineConfig::in_directory(directory.path())).unwrap();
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
    assert_eq!(manifest().organization.secrets, None);

    let secrets = Secrets::from([("key".to_string(), Secret("value".to_string()))]);
    open()
        .apply_change(&SchemaChange::Secret(SecretChange::Put(secrets.clone())))
        .unwrap();
    assert_eq!(manifest().organization.secrets, Some(secrets));
}
