//! Engine processes exist only while they are needed, and never more than `sql.processes_max`.

use std::thread;

use process_tests::{Sandbox, wait};

use crate::engines::{Process, engines, metric, only_engine};
use crate::request::{PASSWORD, SqlClient, start_with_database};

#[test]
fn engine_starts_with_the_first_statement_and_ends_when_idle() {
    let sandbox = Sandbox::new().with("sql", "idle_secs", "2");
    let (node, sql) = start_with_database(&sandbox);
    let lines: String = (0..50_000).map(|n| format!("m v={n} {n}\n")).collect();
    sql.write(&lines);
    assert_eq!(
        node.client()
            .rows("db", "SELECT v FROM m WHERE v < 10")
            .len(),
        10
    );
    assert_eq!(engines(&node), []);
    assert!(!Process(node.pid()).has_mapped("libchdb"));

    assert_eq!(sql.value("SELECT count() FROM m"), 50_000);
    let engine = only_engine(&node);
    // Only root can read the engine's own mappings.
    assert!(!Process(node.pid()).has_mapped("libchdb"));
    engine.assert_ends();
    wait::until("the engine's directory is removed", || {
        let mut directories = sandbox.path().join("meta/sql").read_dir().unwrap();
        directories.next().is_none().then_some(())
    });
    assert_eq!(metric(&node, "hyperbytedb_sql_processes"), 0.0);
    assert_eq!(sql.value("SELECT count() FROM m"), 50_000);
}

#[test]
fn more_users_than_processes_take_turns() {
    const USERS: usize = 4;
    let sandbox = Sandbox::new()
        .with("auth", "enabled", "true")
        .with("sql", "processes_max", "2");
    let node = sandbox.start();
    let anonymous = SqlClient::new(&node, "");
    anonymous.influxql(&format!(
        "CREATE USER root WITH PASSWORD '{PASSWORD}' WITH ALL PRIVILEGES"
    ));
    let root = anonymous.as_user("root");
    for n in 0..USERS {
        root.influxql(&format!(
            "CREATE DATABASE d{n}; CREATE USER u{n} WITH PASSWORD '{PASSWORD}'; GRANT READ ON d{n} TO u{n}"
        ));
        root.with("db", &format!("d{n}"))
            .write(&format!("m v={n} 1"));
    }
    let mut most_engines = 0;
    // Each pair of users arrives together, and finds both places taken by the idle engines of the other pair.
    for users in [0..2, 2..4, 0..2, 2..4, 0..USERS] {
        thread::scope(|scope| {
            let start_user = |n: usize| {
                let sql = anonymous
                    .as_user(&format!("u{n}"))
                    .with("db", &format!("d{n}"));
                scope
                    .spawn(move || (0..2).for_each(|_| assert_eq!(sql.value("SELECT v FROM m"), n)))
            };
            let users: Vec<_> = users.map(start_user).collect();
            wait::until("all statements have run", || {
                most_engines = most_engines.max(engines(&node).len());
                users.iter().all(|user| user.is_finished()).then_some(())
            });
        });
    }
    assert_eq!(most_engines, 2);
}
