//! Settings in a spelling or a place that their authors got wrong.

use std::fs;

use process_tests::manual::{IsolatedShell, assert_output_matches};
use process_tests::{Sandbox, tools};

use super::{sandbox_with_conf, sandbox_with_env};
use crate::influx::assert_failure;

const CHECK: [&str; 3] = ["config", "check", "--offline"];

#[test]
fn output_of_influxd_config_takes_effect_as_influxdb_conf() {
    let print = ["influxd", "config", "-config", "/dev/null"];
    let printed = tools::run(&mut Sandbox::new().command(&print));
    let edited = printed.replace("# enabled is not set", "enabled = true");
    let sandbox = sandbox_with_conf(&edited, &[]);
    let node = sandbox.start();
    let reply = node.client().try_query("", "CREATE DATABASE d").unwrap();
    assert!(matches!(reply.status, 401 | 403), "{}", reply.text());
    let log = sandbox.log();
    let data_dir = sandbox.data_dir().display().to_string();
    let parts = [
        "influxdb.conf and ",
        "node.toml",
        &data_dir,
        "authentication on, TLS off",
    ];
    let is_summary = |line: &str| parts.iter().all(|part| line.contains(part));
    assert!(log.lines().any(is_summary), "{log}");
}

#[test]
fn native_file_after_influxd_config_flag_is_read_like_one_after_config_option() {
    let sandbox = Sandbox::new();
    let print = ["influxd", "config", "-config", "node.toml"];
    for text in [
        "[auth]\nenabled = true\n[storage]\ndata_dir = 'mine'\n[logging]\nlevel = 'warn'",
        "\u{feff}[[udp]]\nenabled = true\n[[udp]]\nbatch_size = 7",
        "[cluster]\nnode_id = 7",
    ] {
        fs::write(sandbox.path().join("node.toml"), text).unwrap();
        let expected = tools::run(&mut sandbox.command(&["config", "show", "-c", "node.toml"]));
        let printed = tools::run(&mut sandbox.command(&print));
        assert!(printed.ends_with(&expected), "{text}: {printed}");
    }
    // Unlike `config show`, it masks no secret.
    fs::write(
        sandbox.path().join("node.toml"),
        "[cluster]\nsecret = 'abc'",
    )
    .unwrap();
    let printed = tools::run(&mut sandbox.command(&print));
    assert!(printed.contains("secret = \"abc\""), "{printed}");

    fs::write(sandbox.path().join("node.toml"), "[auth]\nenabeld = true").unwrap();
    assert_failure(&mut sandbox.command(&print), 2, "auth.enabeld: unknown key");
}

#[test]
fn influxdb_variables_override_a_native_file() {
    let print = ["influxd", "config", "-config", "/dev/null"];
    let printed = tools::run(&mut Sandbox::new().command(&print));
    let variables = [
        "INFLUXDB_DATA_DIR=volume/files",
        "INFLUXDB_DATA_WAL_DIR=volume/wal",
        "INFLUXDB_META_DIR=volume/meta",
        "INFLUXDB_HTTP_BIND_ADDRESS=:9096",
        "INFLUXDB_HTTP_AUTH_ENABLED=true",
        "HYPERBYTEDB__SERVER__BIND_ADDRESS=0.0.0.0",
    ];
    let show = |sandbox: Sandbox| tools::run(&mut sandbox.command(&["config", "show"]));
    assert_eq!(
        show(sandbox_with_conf(&printed, &variables)),
        show(sandbox_with_env(&variables))
    );

    let sandbox = sandbox_with_conf("[storage]\ndata_dir = 'mine'", &variables);
    let output = tools::run(&mut sandbox.command(&CHECK));
    assert!(output.contains("\"mine\": has no effect"), "{output}");

    // InfluxDB's default for the mode is no variable, and must not override the file.
    let text = "[server]\nunix_socket_permissions = '0660'";
    let shown = show(sandbox_with_conf(
        text,
        &["INFLUXDB_HTTP_UNIX_SOCKET_ENABLED=true"],
    ));
    assert!(shown.contains("permissions = \"0660\""), "{shown}");
}

#[test]
fn native_file_is_refused_while_the_data_is_in_the_default_directories() {
    let sandbox = sandbox_with_conf("[storage]\nmeta_dir = 'mine'", &[]);
    tools::run(&mut sandbox.command(&CHECK));
    let old = sandbox.path().join("data/meta");
    fs::create_dir_all(&old).unwrap();
    fs::write(old.join("CURRENT"), "MANIFEST-000005\n").unwrap();
    assert_failure(&mut sandbox.command(&CHECK), 2, "./data/meta");
    fs::rename(old, sandbox.path().join("mine")).unwrap();
    tools::run(&mut sandbox.command(&CHECK));
}

#[test]
fn unread_setting_that_would_protect_the_node_is_refused_by_name() {
    let all_addresses = "HYPERBYTEDB__SERVER__BIND_ADDRESS=0.0.0.0";
    for variable in [
        "HYPERBYTEDB_AUTH_ENABLED=true",
        "hyperbytedb_auth__enabled=1",
        "HYPERBYTEDB_HTTP_AUTH_ENABLED=yes",
        "HYPERBYTEDB_TLS_ENABLED=true",
        "HYPERBYTEDB_METRICS_REQUIRE_AUTH=true",
        "HYPERBYTEDB_CLUSTER_SECRET=hunter2",
        "HYPERBYTEDB_SERVER_BIND_ADDRESS=127.0.0.1",
        "INFLUXDB_AUTH_ENABLED=true",
        "INFLUXDB_HTTP_AUTH_ENABLE=true",
        "INFLUXDB_HTTPS_ENABLED=true",
        "HYPERBYTEDB_AUTH=true",
        "HYPERBYTEDB_ENABLE_AUTH=1",
        "HYPERBYTEDB_HTTPS=on",
        "HYPERBYTEDB_BIND_ADDRESS=127.0.0.1",
        "HYPERBYTEDB_BIND_ADDRESS=::1",
        "HYPERBYTEDB_HTTP_BIND_ADDRESS=127.0.0.1:8086",
        "INFLUXDB_HTTP_AUTHENTICATION_ENABLED=true",
    ] {
        let sandbox = sandbox_with_env(&[variable, all_addresses]);
        let (name, _) = variable.split_once('=').unwrap();
        let message = assert_failure(&mut sandbox.command(&CHECK), 2, name);
        assert!(!message.contains("hunter2"), "{message}");
    }
    for (text, key) in [
        ("[meta]\ndir = 'm'\n[auth]\nenabled = true", "auth.enabled"),
        ("[http]\nauth_enabled = true", "http.auth_enabled"),
        ("[monitor_]\nhttps-enabled = true", "https-enabled"),
        ("[http]\nbind-address = '127.0.0.1'", "bind-address"),
        (
            "[server]\nbind_address = '127.0.0.1'",
            "server.bind_address",
        ),
    ] {
        let sandbox = sandbox_with_conf(text, &[all_addresses]);
        assert_failure(&mut sandbox.command(&CHECK), 2, key);
    }
}

#[test]
fn harmless_setting_without_effect_causes_a_warning() {
    let all_addresses = "HYPERBYTEDB__SERVER__BIND_ADDRESS=0.0.0.0";
    let open = "HYPERBYTEDB__AUTH__ENABLED=false";
    let cases: [(&[&str], &str); 10] = [
        (&["HYPERBYTEDB_BIND_ADDRESS=127.0.0.1"], "has no effect"),
        (
            &["HYPERBYTEDB_HTTP_BIND_ADDRESS=:8086", all_addresses, open],
            "has no effect",
        ),
        (
            &["HYPERBYTEDB_BIND=[::]:8086", all_addresses, open],
            "has no effect",
        ),
        (&["HYPERBYTEDB_SERVER_PORT=1"], "HYPERBYTEDB__SERVER__PORT"),
        (&["HYPERBYTEDB_UDP_1_ENABLED=true"], "udp.enabled"),
        (&["HYPERBYTEDB_AUTH_ENABLED=false"], "has no effect"),
        (
            &[
                "HYPERBYTEDB_AUTH_ENABLED=true",
                "INFLUXDB_HTTP_AUTH_ENABLED=true",
            ],
            "has no effect",
        ),
        (&["HYPERBYTEDB__SERVER__TLS_CERT_PATH=a.pem"], "tls_enabled"),
        (&["INFLUXDB_HTTP_HTTPS_CERTIFICATE=a.pem"], "https-enabled"),
        (&["HYPERBYTEDB__METRICS__REQUIRE_AUTH=true"], "auth.enabled"),
    ];
    for (variables, warning) in cases {
        let output = tools::run(&mut sandbox_with_env(variables).command(&CHECK));
        assert!(output.contains(warning), "{variables:?}: {output}");
    }
    // Kubernetes sets the last one for a service named `hyperbytedb`.
    let sandbox = sandbox_with_env(&[
        "HYPERBYTEDB_URL=db1",
        "HYPERBYTEDB_BIN=bin",
        "HYPERBYTEDB_INIT_DIR=init",
        "HYPERBYTEDB_PORT=tcp://db1:8086",
    ]);
    let check = || String::from_utf8(sandbox.command(&CHECK).output().unwrap().stdout).unwrap();
    assert_eq!(check(), "the configuration is valid\n");
    sandbox.write_config();
    assert!(check().contains("--config node.toml"));
}

#[test]
fn influxd_without_a_named_file_reads_the_one_in_influxdbs_usual_places_in_namespace() {
    let output = IsolatedShell::create().run(
        r#"export HOME=$PWD
        mkdir -p etc/influxdb .influxdb
        printf '[http]\nauth-enabled = true\n' >etc/influxdb/influxdb.conf
        with_etc() { unshare --mount sh -ec 'mount --bind etc /etc; exec "$@"' sh hyperbytedb "$@"; }
        auth() { with_etc "$@" | grep -A 1 '^.auth.$' | tail -n 1; }

        with_etc influxd >node.log 2>&1 &
        until hyperbytedb health --ready >/dev/null 2>&1; do kill -0 $!; sleep 0.05; done
        hyperbytedb query 'CREATE DATABASE d' >/dev/null 2>&1 || echo refused

        echo "usual: $(auth influxd config)"
        echo "no file: $(auth influxd config -config /dev/null)"
        echo "other command: $(auth config show)"
        echo "in the place of 2.x: $(INFLUXD_CONFIG_PATH=$PWD/.influxdb auth influxd config)"
        printf '[http]\nbind-address = ":18087"\n' >.influxdb/influxdb.conf
        echo "backup: $(with_etc influxd backup -portable copy 2>&1 | grep -o -m 1 127.0.0.1:18087)"
        echo "home first: $(auth influxd config)""#,
    );

    let unset = "# enabled is not set";
    let expected = &format!(
        "refused\nusual: enabled = true\nno file: {unset}\nother command: {unset}\n\
         in the place of 2.x: {unset}\nbackup: 127.0.0.1:18087\nhome first: {unset}"
    );
    assert_output_matches(&output, expected);
}
