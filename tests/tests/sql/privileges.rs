//! A user sees and reads only the databases that they may read at that moment.

use process_tests::{Node, Sandbox};
use serde_json::json;

use crate::request::{PASSWORD, SqlClient, identifier, literal};

/// Part of every name and value in bob's database and statements.
const SECRET: &str = "zebra";

struct Users {
    root: SqlClient,
    /// Reads `open`.
    ann: SqlClient,
    /// Reads `zebra_db`.
    bob: SqlClient,
    _node: Node,
    _sandbox: Sandbox,
}

impl Users {
    fn start(processes_max: usize) -> Self {
        let sandbox = Sandbox::new().with("auth", "enabled", "true").with(
            "sql",
            "processes_max",
            &processes_max.to_string(),
        );
        let node = sandbox.start();
        let anonymous = SqlClient::new(&node, "");
        anonymous.influxql(&format!("{} WITH ALL PRIVILEGES", create_user("root")));
        let root = anonymous.as_user("root");
        for (user, database) in [("ann", "open"), ("bob", "zebra_db")] {
            let create_user = create_user(user);
            root.influxql(&format!(
                "CREATE DATABASE {database}; {create_user}; GRANT READ ON {database} TO {user}"
            ));
        }
        root.with("db", "open").write("m v=\"public\" 1");
        root.with("db", "zebra_db")
            .write("m v=\"zebra_value\" 1\nzebra_m,zebra_tag=zebra_value zebra_field=1 1");
        Self {
            ann: anonymous.as_user("ann").with("db", "open"),
            bob: anonymous.as_user("bob").with("db", "zebra_db"),
            root,
            _node: node,
            _sandbox: sandbox,
        }
    }
}

fn create_user(name: &str) -> String {
    format!("CREATE USER {name} WITH PASSWORD '{PASSWORD}'")
}

#[test]
fn statement_without_valid_credentials_is_refused() {
    let sandbox = Sandbox::new().with("auth", "enabled", "true");
    let node = sandbox.start();
    let anonymous = SqlClient::new(&node, "");
    let error = anonymous.error("SELECT 1", 403);
    assert!(error.contains("admin"), "{error}");
    anonymous.influxql(&format!("{} WITH ALL PRIVILEGES", create_user("root")));
    anonymous.error("SELECT 1", 401);
    anonymous
        .as_user("root")
        .with("p", "wrong")
        .error("SELECT 1", 401);
    assert_eq!(crate::engines::engines(&node), []);
    assert_eq!(anonymous.as_user("root").value("SELECT 1"), 1);
}

#[test]
fn user_lists_and_reads_only_their_databases() {
    let users = Users::start(4);
    let Users { root, ann, bob, .. } = &users;
    root.influxql("GRANT WRITE ON zebra_db TO ann");
    for (listing, own_name) in [
        ("SHOW DATABASES", "open"),
        ("SELECT * FROM system.databases", "open"),
        (
            "SELECT database, name, create_table_query FROM system.tables WHERE database != 'system'",
            "open",
        ),
        (
            "SELECT database, table, name FROM system.columns WHERE database != 'system'",
            "open",
        ),
        ("SELECT * FROM information_schema.schemata", "open"),
        (
            "SELECT table_schema, table_name FROM information_schema.tables",
            "open",
        ),
        (
            "SELECT DISTINCT table_schema FROM INFORMATION_SCHEMA.COLUMNS",
            "open",
        ),
        ("SELECT v FROM merge(REGEXP('^[oz]'), '^m$')", "public"),
    ] {
        let (for_root, for_ann) = (
            root.rows(listing).to_string(),
            ann.rows(listing).to_string(),
        );
        assert!(
            for_root.contains(SECRET) && for_root.contains(own_name),
            "{listing}: {for_root}"
        );
        assert!(
            !for_ann.contains(SECRET) && for_ann.contains(own_name),
            "{listing}: {for_ann}"
        );
    }
    for statement in [
        "SELECT v FROM zebra_db.m",
        "SELECT v FROM \"zebra_db/autogen\".m",
        "SELECT v FROM {database:Identifier}.m",
        "SELECT v FROM merge('zebra_db', '^m$')",
        "SELECT (SELECT max(v) FROM zebra_db.m) FROM m",
        "DESCRIBE zebra_db.m",
        "SHOW CREATE TABLE zebra_db.m",
        "SHOW TABLES FROM zebra_db",
        "EXPLAIN SELECT v FROM zebra_db.m",
    ] {
        bob.with("param_database", "zebra_db").rows(statement);
        // The error does not tell whether the database exists.
        let error = |database: &str| {
            let statement = statement.replace("zebra_db", database);
            ann.with("param_database", database)
                .error(&statement, 400)
                .replace(database, "")
        };
        assert_eq!(error("zebra_db"), error("zebra_no"));
    }
    for database in ["zebra_db", "zebra_db/autogen", "missing"] {
        ann.with("db", database).error("SELECT 1", 403);
    }
    root.with("db", "missing").error("SELECT 1", 404);
    ann.with("db", "open/missing").error("SELECT 1", 404);
}

/// `SHOW CREATE TABLE` shows the table function behind a view, so a user may well copy the call.
#[test]
fn stream_behind_a_view_gives_no_access_of_its_own() {
    let users = Users::start(4);
    let Users { root, ann, bob, .. } = &users;
    let definition = bob.value("SHOW CREATE TABLE m");
    let (_, call) = definition.as_str().unwrap().rsplit_once("FROM ").unwrap();
    assert!(
        call.to_lowercase().starts_with("arrowstream("),
        "{definition}"
    );
    let statement = format!("SELECT * FROM {call}");
    assert_eq!(ann.value("SELECT v FROM m"), "public");
    root.influxql("REVOKE READ ON zebra_db FROM bob");
    for user in [ann, bob] {
        let error = user.with("db", "").error(&statement, 400);
        assert!(!error.contains(SECRET), "{error}");
    }
}

#[test]
fn changed_privileges_and_names_apply_to_the_next_statement() {
    let users = Users::start(4);
    let root = &users.root;
    let ann = users.ann.with("db", "");
    let assert_reads = |expected: &[(&str, &str)]| {
        for database in ["open", "zebra_db"] {
            let statement = format!("SELECT v FROM {database}.m");
            match expected.iter().find(|(name, _)| *name == database) {
                Some((_, value)) => assert_eq!(ann.value(&statement), *value),
                None => drop(ann.error(&statement, 400)),
            }
        }
        let listed =
            "SELECT name FROM system.databases WHERE name IN ('open', 'zebra_db') ORDER BY name";
        assert_eq!(
            ann.rows(listed),
            expected
                .iter()
                .map(|(name, _)| json!([name]))
                .collect::<serde_json::Value>()
        );
    };
    let both = [("open", "public"), ("zebra_db", "zebra_value")];
    assert_reads(&both[..1]);
    root.influxql("GRANT READ ON zebra_db TO ann");
    assert_reads(&both);
    root.influxql("REVOKE READ ON zebra_db FROM ann");
    assert_reads(&both[..1]);
    root.influxql("GRANT ALL PRIVILEGES TO ann");
    assert_reads(&both);
    root.influxql("REVOKE ALL PRIVILEGES FROM ann");
    assert_reads(&both[..1]);

    let swap = "ALTER DATABASE open RENAME TO spare; ALTER DATABASE zebra_db RENAME TO open; \
                ALTER DATABASE spare RENAME TO zebra_db";
    root.influxql(swap);
    assert_reads(&[("zebra_db", "public")]);
    // With equal privileges and columns on both, only the node can tell that the databases were swapped.
    root.influxql("GRANT READ ON open TO ann");
    assert_reads(&[("open", "zebra_value"), ("zebra_db", "public")]);
    root.influxql(swap);
    assert_reads(&both);

    root.influxql("DROP DATABASE zebra_db; CREATE DATABASE zebra_db");
    root.with("db", "zebra_db").write("m v=\"new\" 1");
    assert_reads(&both[..1]);
    root.influxql("DROP USER ann");
    ann.error("SELECT 1", 401);
    root.influxql(&create_user("ann"));
    assert_reads(&[]);
}

/// With one process, ann's engine takes the place of bob's.
#[test]
fn no_system_table_shows_the_databases_or_statements_of_another_user() {
    let users = Users::start(1);
    let Users { ann, bob, .. } = &users;
    let reveals_secret = |user: &SqlClient, database: &str, table: &str| {
        let table = format!("{}.{}", identifier(database), identifier(table));
        // The secret is split, so that no table finds it in this very statement. Some tables never end.
        let (start, end) = SECRET.split_at(2);
        let (start, end) = (literal(start), literal(end));
        let statement = format!(
            "SELECT 1 FROM (SELECT * FROM {table} LIMIT 100000) \
             WHERE position(formatRow('TSV', *), concat({start}, materialize({end}))) > 0 LIMIT 1"
        );
        let reply = user.send(&statement);
        let text = reply.text();
        assert!(
            matches!(reply.status, 200 | 400) && !text.contains(SECRET),
            "{table}: {text}"
        );
        (reply.status == 200).then(|| reply.json()["rows"] == 1)
    };
    bob.rows("SELECT * FROM zebra_m WHERE zebra_tag = 'zebra_value'");
    bob.error("SELECT zebra_mistake FROM zebra_m", 400);
    assert_eq!(reveals_secret(bob, "system", "columns"), Some(true));

    let tables =
        ann.rows("SELECT database, name FROM system.tables WHERE database != 'INFORMATION_SCHEMA'");
    let mut readable = 0;
    for table in tables.as_array().unwrap() {
        let found = reveals_secret(ann, table[0].as_str().unwrap(), table[1].as_str().unwrap());
        assert_ne!(found, Some(true), "{table}");
        readable += usize::from(found.is_some());
    }
    assert!(readable > 10, "{readable} of {tables}");
}
