//! Continuous queries, subscriptions and users survive a restart, and are dropped with their database.

use storage::{
    ContinuousQuery, Engine, LastRun, PolicyChange, Privilege, SchemaChange, StorageError,
    Subscription, Version,
};

use crate::change_helpers::ApplyChanges;
use crate::common::open;

fn query(name: &str, text: &str) -> ContinuousQuery {
    ContinuousQuery {
        name: name.into(),
        text: text.into(),
        owner: None,
        created: Version::ZERO,
    }
}

fn subscription(policy: &str) -> Subscription {
    Subscription {
        name: "s".into(),
        policy: policy.into(),
        mode: "ALL".into(),
        destinations: vec!["http://localhost:1".into()],
    }
}

fn users(engine: &Engine) -> Vec<(String, bool, usize)> {
    engine.with_schema(|schema| {
        let users = schema.users.iter();
        users
            .map(|user| (user.name.clone(), user.admin, user.privileges.len()))
            .collect()
    })
}

#[test]
fn records_survive_restart() {
    let directory = tempfile::tempdir().unwrap();
    {
        let engine = open(directory.path(), |_| {});
        engine
            .create_continuous_query("db", &query("b", "one"))
            .unwrap();
        engine
            .create_continuous_query("db", &query("a", "two"))
            .unwrap();
        engine
            .create_subscription("db", &subscription("autogen"))
            .unwrap();
        engine.create_user("zoe", "h".into(), true).unwrap();
        engine.create_user("amy", "h".into(), false).unwrap();
        engine.apply_change(&grant("amy")).unwrap();
    }
    let engine = open(directory.path(), |_| {});
    engine.with_schema(|schema| {
        let database = schema.database("db").unwrap();
        let names: Vec<_> = database
            .continuous_queries
            .iter()
            .map(|q| &q.name)
            .collect();
        assert_eq!(names, ["b", "a"]);
        assert_eq!(database.subscriptions, [subscription("autogen")]);
    });
    let expected = [("zoe".to_string(), true, 0), ("amy".to_string(), false, 1)];
    assert_eq!(users(&engine), expected);
    engine.drop_user("zoe").unwrap();
    engine.drop_database("db").unwrap();
    drop(engine);
    let engine = open(directory.path(), |_| {});
    assert_eq!(users(&engine), [("amy".to_string(), false, 0)]);
    engine.with_schema(|schema| {
        assert!(schema.database("db").unwrap().continuous_queries.is_empty());
    });
}

fn grant(user: &str) -> SchemaChange {
    SchemaChange::Grant {
        user: user.into(),
        database: Some("db".into()),
        privilege: Privilege::Read,
    }
}

#[test]
fn duplicate_and_missing_records_are_reported() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| {});
    engine
        .create_continuous_query("db", &query("c", "Text"))
        .unwrap();
    engine
        .create_continuous_query("db", &query("c", "TEXT"))
        .unwrap();
    assert!(matches!(
        engine.create_continuous_query("db", &query("c", "other")),
        Err(StorageError::ContinuousQueryExists)
    ));
    engine.drop_continuous_query("nodb", "c").unwrap();
    assert!(matches!(
        engine.create_subscription("db", &subscription("nope")),
        Err(StorageError::PolicyNotFound(_))
    ));
    engine
        .create_policy("db", "p", &PolicyChange::default())
        .unwrap();
    engine
        .create_subscription("db", &subscription("p"))
        .unwrap();
    assert!(matches!(
        engine.create_subscription("db", &subscription("p")),
        Err(StorageError::SubscriptionExists)
    ));
    engine.drop_policy("db", "p").unwrap();
    engine
        .create_policy("db", "p", &PolicyChange::default())
        .unwrap();
    assert!(matches!(
        engine.drop_subscription("db", "p", "s"),
        Err(StorageError::SubscriptionNotFound)
    ));
    assert!(matches!(
        engine.apply_change(&grant("nobody")),
        Err(StorageError::UserNotFound)
    ));
}

#[test]
fn last_run_times_survive_restart_and_are_dropped_with_their_query() {
    let directory = tempfile::tempdir().unwrap();
    let last_run = |database: &str, name: &str, at_ns| LastRun {
        database: database.into(),
        name: name.into(),
        at_ns,
    };
    {
        let engine = open(directory.path(), |_| {});
        engine.create_database("other", None).unwrap();
        for (database, name) in [("db", "a"), ("db", "b"), ("other", "a")] {
            engine
                .create_continuous_query(database, &query(name, "one"))
                .unwrap();
        }
        let runs = [
            last_run("db", "a", 5),
            last_run("db", "b", 6),
            last_run("other", "a", 7),
            last_run("db", "gone", 8),
        ];
        engine.record_last_runs(&runs).unwrap();
        // An earlier time also replaces the recorded one, since the clock may have been wrong.
        engine.record_last_runs(&[last_run("db", "a", 4)]).unwrap();
    }
    let engine = open(directory.path(), |_| {});
    let expected = [
        last_run("db", "a", 4),
        last_run("db", "b", 6),
        last_run("other", "a", 7),
    ];
    assert_eq!(engine.last_runs(), expected);
    engine.drop_continuous_query("db", "a").unwrap();
    engine.drop_database("other").unwrap();
    engine
        .create_continuous_query("db", &query("a", "two"))
        .unwrap();
    assert_eq!(engine.last_runs(), [last_run("db", "b", 6)]);
    drop(engine);
    let engine = open(directory.path(), |_| {});
    assert_eq!(engine.last_runs(), [last_run("db", "b", 6)]);
    engine.with_schema(|schema| {
        let queries = &schema.database("db").unwrap().continuous_queries;
        assert!(queries[0].created < queries[1].created);
    });
}
