//! Starts a node with the environment variables and configuration file that InfluxDB's container image uses.

mod influxdb_2;
pub(crate) mod influxdb_files;
mod scripts;
mod unread_settings;

use std::fs;

use process_tests::{Sandbox, tools};

/// A sandbox with these environment variables.
pub(crate) fn sandbox_with_env(variables: &[&str]) -> Sandbox {
    let mut sandbox = Sandbox::new();
    let words = ["env"].iter().chain(variables);
    sandbox.launcher = words.map(|word| (*word).to_string()).collect();
    sandbox
}

#[test]
fn influxdb_image_variables_create_database_and_users_once() {
    let sandbox = sandbox_with_env(&[
        "INFLUXDB_HTTP_AUTH_ENABLED=true",
        "INFLUXDB_DB=d",
        "INFLUXDB_ADMIN_USER=root",
        "INFLUXDB_ADMIN_PASSWORD=secret",
        "INFLUXDB_WRITE_USER=w",
        "INFLUXDB_NO_SUCH=1",
    ]);
    let node = sandbox.start();
    let status = |target: &str| {
        let reply = node.client().send("POST", target, &[], "m v=1 1");
        reply.expect("an answer").status
    };
    assert_eq!(status("/write?db=d"), 401);
    assert_eq!(status("/write?db=d&u=root&p=secret"), 204);
    let log = sandbox.log();
    let after_label = log.split_once("INFLUXDB_WRITE_USER_PASSWORD:");
    let after_label = after_label.expect("the password is logged").1;
    let password: String = after_label
        .chars()
        .take_while(char::is_ascii_hexdigit)
        .collect();
    assert_eq!(status(&format!("/write?db=d&u=w&p={password}")), 204);
    assert!(log.contains("INFLUXDB_NO_SUCH"), "{log}");
    assert!(!log.contains("secret"), "{log}");
    let drop_request = "/query?u=root&p=secret&q=DROP%20DATABASE%20d";
    assert_eq!(status(drop_request), 200);
    node.stop();

    // The dropped database is not created again after a restart.
    let node = sandbox.start();
    let databases = node
        .client()
        .get("/query?u=root&p=secret&q=SHOW%20DATABASES");
    assert!(
        !databases.text().contains("[\"d\"]"),
        "{}",
        databases.text()
    );
}

#[test]
fn user_variables_without_effect_cause_a_warning() {
    let (auth, admin) = (
        "INFLUXDB_HTTP_AUTH_ENABLED=true",
        "INFLUXDB_ADMIN_USER=root",
    );
    let users = [
        "INFLUXDB_DB=d",
        "INFLUXDB_WRITE_USER=u",
        "INFLUXDB_WRITE_USER_PASSWORD=p",
        "INFLUXDB_READ_USER=u",
        "INFLUXDB_READ_USER_PASSWORD=p",
    ];
    let cases: [(&[&str], &str); 3] = [
        (&[], "authentication is off"),
        (
            &[auth],
            "INFLUXDB_ADMIN_USER is not set. Until an admin exists, anybody",
        ),
        (&[auth, admin], "name the same user"),
    ];
    for (variables, cause) in cases {
        let sandbox = sandbox_with_env(&[variables, &users].concat());
        sandbox.start().stop();
        let log = sandbox.log();
        let parts = ["INFLUXDB_WRITE_USER", "INFLUXDB_READ_USER", cause];
        let is_warning = |line: &str| parts.iter().all(|part| line.contains(part));
        assert!(log.lines().any(is_warning), "{cause} is not in {log}");
    }
}

/// A sandbox with an `influxdb.conf` and these variables.
fn sandbox_with_conf(text: &str, variables: &[&str]) -> Sandbox {
    let sandbox = sandbox_with_env(&[&["INFLUXDB_CONFIG_PATH=influxdb.conf"], variables].concat());
    fs::write(sandbox.path().join("influxdb.conf"), text).expect("a file");
    sandbox
}

const AUTH_CONF: &str = "[http]\nauth-enabled = true\n";

#[test]
fn auth_is_enabled_by_influxdb_conf_and_secrets_are_not_logged() {
    let text = "[meta]\ndir = '/nowhere'\n[HTTP]\nAuth-Enabled = true\nshared_secret = 'hunter2'\n\
                [http.headers]\nX-Key = 'hunter2'\n";
    let admin = ["INFLUXDB_ADMIN_USER=root", "INFLUXDB_ADMIN_PASSWORD=x"];
    let sandbox = sandbox_with_conf(text, &admin);
    let node = sandbox.start();
    let status = |target: &str| node.client().get(target).status;
    assert_eq!(status("/query?q=SHOW+DATABASES"), 401);
    assert_eq!(status("/query?q=SHOW+DATABASES&u=root&p=x"), 200);
    let log = sandbox.log();
    assert!(log.contains("shared_secret"), "{log}");
    assert!(!log.contains("hunter2"), "{log}");
}

#[test]
fn influxdb_variables_override_single_keys_of_influxdb_conf() {
    let text =
        "[http]\nauth-enabled = true\nshared-secret = 'jwt'\nhttps-certificate = 'both.pem'\n";
    let variables = [
        "INFLUXDB_HTTP_AUTH_ENABLED=false",
        "INFLUXDB_HTTP_HTTPS_ENABLED=true",
    ];
    let sandbox = sandbox_with_conf(text, &variables);
    let output = tools::run(&mut sandbox.command(&["config", "show", "--changed"]));
    // These keys follow the memory even of a large machine.
    let derived = ["footer_cache_mb", "series_memory_max_mb"];
    let lines: Vec<&str> = output
        .lines()
        .filter(|line| line.contains('=') && !derived.iter().any(|key| line.starts_with(key)))
        .collect();
    for line in [
        "enabled = false",
        r#"jwt_secret = "[REDACTED]""#,
        "tls_enabled = true",
        r#"tls_cert_path = "both.pem""#,
        r#"tls_key_path = "both.pem""#,
    ] {
        assert!(lines.contains(&line), "{line} is not in {output}");
    }
    assert_eq!(lines.len(), 5, "{output}");
}

#[test]
fn startup_fails_when_influxdb_security_settings_cannot_be_honored() {
    let https_conf = "[http]\nhttps-enabled = true\nhttps-certificate = 'both.pem'\n";
    let cases: [(&str, &[&str], &str); 11] = [
        ("", &["INFLUXDB_CONFIG_PATH=missing.conf"], "missing.conf"),
        ("[http]\nauth-enabled = tru", &[], "line 2"),
        ("[http]\nauth-enabled = 'yes'", &[], "auth.enabled"),
        ("[http]\nenabled = false", &[], "cannot be turned off"),
        (
            AUTH_CONF,
            &["HYPERBYTEDB__AUTH__ENABLED=false"],
            "auth-enabled",
        ),
        (
            AUTH_CONF,
            &["INFLUXDB_HTTP_PING_AUTH_ENABLED=1"],
            "ping-auth",
        ),
        (https_conf, &[], "both.pem"),
        (
            https_conf,
            &["INFLUXDB_TLS_MIN_VERSION=tls1.3"],
            "min-version",
        ),
        (
            https_conf,
            &["HYPERBYTEDB__SERVER__TLS_ENABLED=false"],
            "https-",
        ),
        (
            "",
            &[
                "DOCKER_INFLUXDB_INIT_PASSWORD=hunter2",
                "HYPERBYTEDB__AUTH__ENABLED=false",
            ],
            "DOCKER_INFLUXDB_INIT_",
        ),
        ("", &["INFLUXDB3_ADMIN_TOKEN_FILE=token"], "INFLUXDB3_"),
    ];
    for (text, variables, cause) in cases {
        let exit = sandbox_with_conf(text, variables).run_until_exit();
        let output = &exit.output;
        assert!(!exit.status.success(), "{output}");
        assert!(output.contains(cause), "{cause} is not in {output}");
        assert!(!output.contains("hunter2"), "{output}");
    }
}

/// Our image listens on all addresses and reads the same configuration file as InfluxDB's image.
#[test]
fn image_does_not_widen_influxdb_bind_address() {
    let dockerfile =
        fs::read_to_string(process_tests::tests_path("../Dockerfile")).expect("a file");
    let image_variables = [
        "INFLUXDB_CONFIG_PATH=/etc/influxdb/influxdb.conf",
        "HYPERBYTEDB__SERVER__BIND_ADDRESS=0.0.0.0",
    ];
    assert!(
        image_variables
            .iter()
            .all(|variable| dockerfile.contains(variable))
    );
    let is_valid = |address: &str| {
        let address = format!("INFLUXDB_HTTP_BIND_ADDRESS={address}");
        let sandbox = sandbox_with_conf("", &[image_variables[1], &address]);
        let output = sandbox.command(&["config", "show"]).output();
        output.expect("it runs").status.success()
    };
    assert!(is_valid(":8086"));
    assert!(!is_valid("127.0.0.1:8086"));
}
