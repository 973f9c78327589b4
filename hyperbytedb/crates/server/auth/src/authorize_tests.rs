//! Tests `authorize` against fixed and generated statements with known required privileges.

use std::collections::BTreeMap;
use std::sync::Arc;

use influxql::parse_query;
use proptest::prelude::*;
use storage::Privilege;

use super::*;
use crate::AuthenticatedUser;

fn user_identity(admin: bool, privileges: &[(&str, Privilege)]) -> Identity {
    let privileges = privileges
        .iter()
        .map(|(name, privilege)| ((*name).to_string(), *privilege));
    Identity::User(Arc::new(AuthenticatedUser {
        admin,
        privileges: privileges.collect(),
        ..AuthenticatedUser::unprivileged("me")
    }))
}

fn rejection_message(identity: &Identity, text: &str, database: &str) -> String {
    let query = parse_query(text).unwrap_or_else(|error| panic!("{text}: {error}"));
    match authorize(identity, &query, database) {
        Ok(()) => String::new(),
        Err(forbidden) => forbidden.to_string(),
    }
}

#[test]
fn required_privileges_match_influxdb() {
    let reader = user_identity(false, &[("r", Privilege::Read)]);
    let writer = user_identity(false, &[("r", Privilege::Write)]);
    let all = user_identity(false, &[("r", Privilege::All)]);
    let unprivileged = user_identity(false, &[("r", Privilege::None)]);
    let admin = user_identity(true, &[]);
    // The letters show who may run each statement: (r)eader, (w)riter, a user with (a)ll privileges, or with (n)one.
    for (text, allowed) in [
        ("SELECT v FROM m", "r-a-"),
        ("SELECT v INTO n FROM m", "--a-"),
        ("EXPLAIN ANALYZE SELECT v FROM m", "r-a-"),
        ("SHOW MEASUREMENTS", "r-a-"),
        ("SHOW TAG VALUES ON r WITH KEY = k", "r-a-"),
        ("SHOW SERIES EXACT CARDINALITY", "r-a-"),
        ("SHOW RETENTION POLICIES", "r-a-"),
        ("SHOW QUERIES", "r-a-"),
        ("SHOW DATABASES", "rwan"),
        ("DELETE FROM m WHERE time > 0", "-wa-"),
        ("DROP SERIES FROM m", "-wa-"),
        ("DROP CONTINUOUS QUERY q ON r", "-wa-"),
        (
            "CREATE CONTINUOUS QUERY q ON r BEGIN SELECT mean(v) INTO n FROM m GROUP BY time(1m) END",
            "--a-",
        ),
        ("BACKFILL CONTINUOUS QUERY q ON r", "-wa-"),
        ("KILL BACKFILL q ON r", "-wa-"),
        ("DROP MEASUREMENT m", "----"),
        ("CREATE DATABASE r", "----"),
        ("SHOW USERS", "----"),
        ("SHOW GRANTS FOR me", "----"),
        ("SET PASSWORD FOR me = 'x'", "----"),
        ("GRANT ALL TO me", "----"),
        ("KILL QUERY 1", "----"),
        ("SHOW STATS", "----"),
        ("SHOW SUBSCRIPTIONS", "----"),
        ("SHOW MEASUREMENTS ON *.*", "rwan"),
        ("SHOW DATABASES; DROP DATABASE r", "----"),
    ] {
        for (identity, letter) in [
            (&reader, 'r'),
            (&writer, 'w'),
            (&all, 'a'),
            (&unprivileged, 'n'),
        ] {
            let message = rejection_message(identity, text, "r");
            assert_eq!(
                message.is_empty(),
                allowed.contains(letter),
                "{letter}: {text}: {message}"
            );
        }
        assert_eq!(rejection_message(&admin, text, "r"), "", "{text}");
        assert_eq!(
            rejection_message(&Identity::Server, text, "r"),
            "",
            "{text}"
        );
        assert!(
            !rejection_message(&Identity::Anonymous, text, "r").is_empty(),
            "{text}"
        );
    }
}

#[test]
fn create_with_backfill_requires_write_privilege() {
    let guest = user_identity(false, &[("r", Privilege::Read), ("w", Privilege::Write)]);
    let create = |clause: &str| {
        let select = "SELECT mean(v) INTO w..n FROM m GROUP BY time(1m)";
        rejection_message(
            &guest,
            &format!("CREATE CONTINUOUS QUERY q ON r {clause} BEGIN {select} END"),
            "",
        )
    };
    assert_eq!(create(""), "");
    assert!(create("BACKFILL").ends_with("requires WRITE on r"));
}

#[test]
fn first_statement_must_create_admin() {
    let rejection = |text: &str| rejection_message(&Identity::Anonymous, text, "");
    let create = "CREATE USER me WITH PASSWORD 'x' WITH ALL PRIVILEGES";
    assert_eq!(rejection(create), "");
    assert_eq!(rejection(&format!("{create}; SHOW DATABASES")), "");
    assert!(rejection(&format!("SHOW DATABASES; {create}")).contains("create admin user first"));
    assert!(rejection("CREATE USER me WITH PASSWORD 'x'").contains("create admin user first"));
}

#[test]
fn rejection_redacts_password() {
    let text = rejection_message(
        &user_identity(false, &[]),
        "CREATE USER you WITH PASSWORD 'sesame'",
        "",
    );
    assert_eq!(
        text,
        "error authorizing query: me not authorized to execute statement 'CREATE USER you WITH PASSWORD [REDACTED]', requires admin privilege"
    );
    let text = rejection_message(
        &user_identity(false, &[]),
        "SELECT * FROM (SELECT * FROM x..m)",
        "r",
    );
    assert!(text.ends_with("requires READ on x"), "{text}");
}

#[test]
fn error_for_rejected_write_includes_user_and_database() {
    let reader = user_identity(false, &[("r", Privilege::Read)]);
    assert_eq!(may_read(&reader, "r"), Ok(()));
    let message = may_write(&reader, "r").unwrap_err().to_string();
    assert_eq!(
        message,
        "\"me\" user is not authorized to write to database \"r\""
    );
    let message = may_write(&Identity::Anonymous, "r")
        .unwrap_err()
        .to_string();
    assert_eq!(message, "user is required to write to database \"r\"");
    assert_eq!(may_write(&Identity::Server, "r"), Ok(()));
}

/// A generated statement with the databases that it reads and writes.
#[derive(Debug, Clone)]
struct GeneratedQuery {
    text: String,
    reads: Vec<u8>,
    writes: Vec<u8>,
}

fn source() -> impl Strategy<Value = GeneratedQuery> {
    let table = (0_u8..4).prop_map(|db| GeneratedQuery {
        text: format!("d{db}..m"),
        reads: vec![db],
        writes: vec![],
    });
    table.prop_recursive(4, 12, 3, |inner| {
        prop::collection::vec(inner, 1..3).prop_map(|inner| {
            let texts: Vec<&str> = inner
                .iter()
                .map(|generated| generated.text.as_str())
                .collect();
            GeneratedQuery {
                text: format!("(SELECT v FROM {})", texts.join(", ")),
                reads: inner
                    .iter()
                    .flat_map(|generated| generated.reads.clone())
                    .collect(),
                writes: vec![],
            }
        })
    })
}

fn statement() -> impl Strategy<Value = GeneratedQuery> {
    let sources = prop::collection::vec(source(), 1..3);
    (sources, prop::option::of(0_u8..4), 0..4).prop_map(|(sources, into, kind)| {
        let from: Vec<&str> = sources.iter().map(|generated| generated.text.as_str()).collect();
        let from = from.join(", ");
        let mut reads: Vec<u8> = sources.iter().flat_map(|generated| generated.reads.clone()).collect();
        let target = into.map(|db| format!(" INTO d{db}..n")).unwrap_or_default();
        let text = match (kind, into) {
            (0, Some(_)) => {
                reads.push(0);
                format!(
                    "CREATE CONTINUOUS QUERY q ON d0 BEGIN SELECT mean(v){target} FROM {from} GROUP BY time(1m) END"
                )
            }
            (1, None) => format!("EXPLAIN SELECT v FROM {from}"),
            _ => format!("SELECT v{target} FROM {from}"),
        };
        GeneratedQuery {
            text,
            reads,
            writes: into.into_iter().collect(),
        }
    })
}

proptest! {
    #[test]
    fn random_statements_are_allowed_only_with_matching_grants(
        statements in prop::collection::vec(statement(), 1..3),
        grants in prop::collection::btree_map(0_u8..4, 0_u8..4, 0..5),
    ) {
        let privilege = |n: &u8| match n {
            0 => Privilege::None,
            1 => Privilege::Read,
            2 => Privilege::Write,
            _ => Privilege::All,
        };
        let privileges: BTreeMap<String, Privilege> =
            grants.iter().map(|(db, n)| (format!("d{db}"), privilege(n))).collect();
        let identity = Identity::User(Arc::new(AuthenticatedUser {
            privileges,
            ..AuthenticatedUser::unprivileged("me")
        }));
        let is_granted = |db: &u8, sufficient: [u8; 2]| grants.get(db).is_some_and(|n| sufficient.contains(n));
        let is_allowed = statements.iter().all(|generated| {
            generated.reads.iter().all(|db| is_granted(db, [1, 3])) && generated.writes.iter().all(|db| is_granted(db, [2, 3]))
        });
        let text: Vec<&str> = statements.iter().map(|generated| generated.text.as_str()).collect();
        let text = text.join("; ");
        let query = parse_query(&text).unwrap();
        prop_assert_eq!(authorize(&identity, &query, "d9").is_ok(), is_allowed, "{}", text);
    }
}
