//! A column of CSV does not become a field with the name of a stored tag, unless the user says so.

use process_tests::Sandbox;

use super::ImportFixture;

const FILE: &str = "time,site,id,v\n2026-01-31,7,1,2\n";
const ADVICE: &str = "use --tags 'id' to store it as that tag, or --fields 'id'";

/// Imports a file with some options, and returns the message if that fails.
type Importer = fn(&ImportFixture, &str, &[(&str, &str)]) -> Result<(), String>;

const IMPORTERS: [Importer; 2] = [run_command, upload];

fn run_command(
    fixture: &ImportFixture,
    file: &str,
    options: &[(&str, &str)],
) -> Result<(), String> {
    let flags: Vec<String> = options
        .iter()
        .map(|(name, value)| match *name {
            "dry_run" => "--dry-run".to_string(),
            "u" => format!("--user={value}"),
            "p" => format!("--password={value}"),
            _ => format!("--{}={value}", name.replace('_', "-")),
        })
        .collect();
    let flags: Vec<&str> = flags.iter().map(String::as_str).collect();

    let output = fixture.import(&fixture.write_file("m.csv", file), &flags);
    assert!(!output.stderr.contains("cannot check"), "{output:?}");
    match output.status {
        Some(0) => Ok(()),
        _ => Err(output.stderr),
    }
}

fn upload(fixture: &ImportFixture, file: &str, options: &[(&str, &str)]) -> Result<(), String> {
    let mut target = "/api/v1/import?db=d&file_name=m.csv".to_string();
    target.extend(
        options
            .iter()
            .map(|(name, value)| format!("&{name}={value}")),
    );

    let reply = fixture
        .client()
        .send("POST", &target, &[], file)
        .expect("a response");
    match reply.status {
        200 => Ok(()),
        _ => Err(reply.text()),
    }
}

#[track_caller]
fn assert_asks(result: Result<(), String>) {
    let message = result.expect_err("a refusal");
    assert!(message.contains(ADVICE), "{message}");
}

#[test]
fn new_field_with_the_name_of_a_tag_is_refused_unless_declared() {
    for import in IMPORTERS {
        let fixture = ImportFixture::new();
        let dry_run = ("dry_run", "true");
        fixture.client().write("d", "m,id=1 v=1 1");

        assert_asks(import(&fixture, FILE, &[]));
        assert_asks(import(&fixture, FILE, &[dry_run]));
        assert_asks(import(&fixture, FILE, &[("types", "id=string")]));
        assert_asks(import(&fixture, FILE, &[("tags", "site")]));
        assert_asks(import(&fixture, &FILE.replace("site", "site|tag"), &[]));
        assert_eq!(fixture.rows("SELECT v FROM m").len(), 1);

        import(&fixture, FILE, &[("tags", "id")]).unwrap();
        assert_eq!(fixture.rows("SELECT v FROM m WHERE id = '1'").len(), 2);

        import(&fixture, FILE, &[("measurement", "other")]).unwrap();
        import(&fixture, &FILE.replace("id", "id|long"), &[dry_run]).unwrap();
        import(&fixture, FILE, &[("fields", "id")]).unwrap();

        // The field now exists, but only in the default policy.
        import(&fixture, FILE, &[]).unwrap();
        fixture
            .client()
            .run("CREATE RETENTION POLICY other ON d DURATION INF REPLICATION 1");
        assert_asks(import(&fixture, FILE, &[("rp", "other")]));
    }
}

#[test]
fn tag_in_the_last_of_many_measurements_is_not_hidden() {
    let fixture = ImportFixture::new();
    fixture.client().write("d", "z\"\\ z,id=1 v=1 1");
    let mut file = "time,kind,id\n".to_string();
    file.extend((0..250).map(|number| format!("2026-01-31,m{number},1\n")));
    file.push_str("2026-01-31,\"z\"\" z\",1\n");

    for import in IMPORTERS {
        assert_asks(import(&fixture, &file, &[("measurement_column", "kind")]));
    }
}

#[test]
fn login_that_may_not_read_imports_without_the_check() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run(
        "CREATE DATABASE d; CREATE USER admin WITH PASSWORD 'x' WITH ALL PRIVILEGES;
         CREATE USER writer WITH PASSWORD 'x'; GRANT WRITE ON d TO writer",
    );
    node.client().write("d", "a,id=1 v=1 1\nb,id=1 v=1 1");
    node.stop();

    let sandbox = sandbox.with("auth", "enabled", "true");
    let node = sandbox.start();
    let fixture = ImportFixture { sandbox, node };

    for (import, measurement) in IMPORTERS.into_iter().zip(["a", "b"]) {
        let options = |user| [("measurement", measurement), ("u", user), ("p", "x")];
        assert_asks(import(&fixture, FILE, &options("admin")));
        import(&fixture, FILE, &options("writer")).unwrap();
    }
}

#[test]
fn dry_run_needs_neither_the_database_nor_the_node() {
    let fixture = ImportFixture::new();
    fixture.client().run("DROP DATABASE d");
    run_command(&fixture, FILE, &[("dry_run", "true")]).unwrap();

    let socket = format!("--unix-socket={}/missing", fixture.sandbox.path().display());
    let output = fixture.import(&fixture.write_file("m.csv", FILE), &["--dry-run", &socket]);
    assert_eq!(output.status, Some(0), "{output:?}");
    assert!(output.stderr.contains("cannot check"), "{output:?}");
}
