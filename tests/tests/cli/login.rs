//! Passwords and certificates of the commands.

use std::fs;

use process_tests::https::SelfSignedCert;
use process_tests::node::quote_path;
use process_tests::{Sandbox, tools};

use crate::influx::assert_failure;
use crate::prompt::Terminal;

const CREATE_ADMIN: &str = "CREATE USER admin WITH PASSWORD 'old' WITH ALL PRIVILEGES";

#[test]
fn user_without_a_password_is_asked_for_it_on_a_terminal() {
    let sandbox = Sandbox::new().with("auth", "enabled", "true");
    let node = sandbox.start();
    node.client().run(CREATE_ADMIN);
    let query = [
        "query",
        "--url",
        node.url(),
        "--user",
        "admin",
        "SHOW USERS",
    ];
    let mut terminal = Terminal::open(&sandbox, &query);
    terminal.enter_password("old", &["admin"]);
    assert_eq!(terminal.exit_code(), Some(0));
    assert_failure(&mut sandbox.command(&query), 1, "--password-file");

    fs::write(sandbox.path().join("password"), "old\n").unwrap();
    let with_file = [&query[..], &["--password-file", "password"]].concat();
    assert_eq!(Terminal::open(&sandbox, &with_file).exit_code(), Some(0));
}

#[test]
fn self_signed_certificate_gets_advice_unless_the_config_file_supplies_it() {
    let sandbox = Sandbox::new();
    let tls = SelfSignedCert::new(sandbox.path());
    let sandbox = sandbox
        .with("server", "tls_enabled", "true")
        .with("server", "tls_cert_path", &quote_path(&tls.certificate))
        .with("server", "tls_key_path", &quote_path(&tls.key))
        .with("auth", "enabled", "true");
    let node = sandbox.start();
    let command =
        |arguments: &[&str]| sandbox.command(&[arguments, &["--url", node.url()]].concat());
    fs::write(sandbox.path().join("password"), "old\n").unwrap();
    let backup = [
        "backup",
        "--to",
        "b",
        "--user",
        "admin",
        "--password-file",
        "password",
    ];
    for arguments in [&["query", CREATE_ADMIN][..], &["health"], &backup] {
        let message = assert_failure(&mut command(arguments), 4, "--ca FILE");
        assert!(message.contains("is not trusted: neither"), "{message}");
        tools::run(command(arguments).args(["--config", "node.toml"]));
    }
    let influx = ["influx", "-ssl", "-host", "127.0.0.1", "-port", node.port()];
    assert_failure(&mut sandbox.command(&influx), 1, "SSL_CERT_FILE");
}

#[test]
fn reset_password_changes_only_the_password_and_only_on_a_stopped_node() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client()
        .run(&format!("{CREATE_ADMIN}; CREATE DATABASE d"));
    node.client().write("d", "m v=7 1");
    fs::write(sandbox.path().join("password"), "new\n").unwrap();
    let reset = |user: &str, file: &str| {
        sandbox.command(&[
            "reset-password",
            user,
            "--password-file",
            file,
            "-c",
            "node.toml",
        ])
    };
    assert_failure(&mut reset("admin", "password"), 1, "stop");
    node.kill();
    assert_failure(&mut reset("nobody", "password"), 1, "no user \"nobody\"");
    assert_failure(&mut reset("admin", "/dev/null"), 1, "is empty");
    assert_failure(
        &mut sandbox.command(&["reset-password", "admin"]),
        1,
        "--config",
    );
    tools::run(&mut reset("admin", "password"));

    let sandbox = sandbox.with("auth", "enabled", "true");
    let check = |refused: &str, accepted: &str| {
        let node = sandbox.start();
        let query = |password: &str| {
            let statements = "SHOW+USERS%3BSELECT+v+FROM+m";
            node.client().get(&format!(
                "/query?u=admin&p={password}&db=d&epoch=ns&q={statements}"
            ))
        };
        assert_eq!(query(refused).status, 401);
        let text = query(accepted).text();
        assert!(
            text.contains("[\"admin\",true]") && text.contains("[1,7]"),
            "{text}"
        );
    };
    check("old", "new");

    let mut terminal = Terminal::open(&sandbox, &["reset-password", "admin", "-c", "node.toml"]);
    terminal.enter_password("typed", &[]);
    terminal.enter_password("typed", &["is changed"]);
    assert_eq!(terminal.exit_code(), Some(0));
    check("new", "typed");
}
