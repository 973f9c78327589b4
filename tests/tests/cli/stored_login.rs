//! `hyperbytedb login`, and the commands that use what it stores.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;
use std::sync::mpsc;

use process_tests::http_faults::HttpFaultProxy;
use process_tests::https::{CertificateAuthority, FASTEST_KEY_KIND, SelfSignedCert};
use process_tests::manual::IsolatedShell;
use process_tests::node::quote_path;
use process_tests::{Node, Sandbox, tools};

use crate::influx::assert_failure;
use crate::prompt::Terminal;

const CREATE_ADMIN: &str = "CREATE USER admin WITH PASSWORD 'secret' WITH ALL PRIVILEGES";

const SECURED_NODE: &str = "
    [server]
    bind_address = '0.0.0.0'
    tls_enabled = true
    tls_cert_path = 'node.pem'
    tls_key_path = 'node.key'
    [auth]
    enabled = true";

/// Starts that node on the default port, and an InfluxDB to migrate from.
const START_SERVERS: &str = r#"
    unset HYPERBYTEDB_URL
    export INFLUX_CONFIGS_PATH=$PWD/configs
    hyperbytedb serve --config node.toml >node.log 2>&1 &
    INFLUXDB_META_DIR=old/meta INFLUXDB_DATA_DIR=old/data INFLUXDB_DATA_WAL_DIR=old/wal \
        INFLUXDB_HTTP_BIND_ADDRESS=127.0.0.1:9086 INFLUXDB_MONITOR_STORE_ENABLED=false \
        INFLUXDB_SUBSCRIBER_INSECURE_SKIP_VERIFY=true influxd -config /dev/null >old.log 2>&1 &
    until hyperbytedb health --ready --config node.toml >/dev/null 2>&1; do sleep 0.05; done
    until hyperbytedb query --url 127.0.0.1:9086 'CREATE DATABASE old' 2>/dev/null; do sleep 0.05; done
    echo 'm v=1 1' >points
    id_in() { tail -n 1 $1 | cut -f 1; }
    set -x"#;

/// Each subcommand that connects, with the rest of a command line that succeeds only if the node has accepted it.
/// Only `shadow status` and `shadow unsubscribe` ask nobody but InfluxDB. `migrate plan` goes on after a refusal, with a note.
#[rustfmt::skip]
const SUBCOMMANDS: [(&str, &str); 32] = [
    ("login", "--url https://localhost:8086 --ca ca.pem --user admin --password-file <(echo secret)"),
    ("health", ""),
    ("clients", ""),
    ("query", "'CREATE DATABASE d'"),
    ("write", "--db d points"),
    ("import", "--db d points"),
    ("sql", "--db d 'SELECT v FROM m'"),
    ("export", "--db d"),
    ("correct", "--db d 'DELETE FROM m WHERE v = 1'"),
    ("compact", "--db d"),
    ("files", "--db d --measurement m --format json"),
    ("backup", "--to backups --db d"),
    ("restore", "--from backups --db d --as copy"),
    ("repair", "--from backups"),
    ("demo", "--seconds 0 --hosts 1"),
    ("token create", "--operator >token"),
    ("token list", ">tokens"),
    ("token revoke", "$(tail -n 1 tokens | cut -d ' ' -f 1)"),
    ("cluster status", "2>&1 | grep 'not part of a cluster'"),
    ("cluster drain", "2>&1 | grep 'not part of a cluster'"),
    ("cluster add-node", "2 127.0.0.1:1 2>&1 | grep 'not part of a cluster'"),
    ("cluster remove-node", "2 2>&1 | grep 'not part of a cluster'"),
    ("cluster accept-loss", "--db d --measurement m 2>&1 | grep 'not part of a cluster'"),
    ("migrate plan", "--from 127.0.0.1:9086 --skip users 2>notes; if grep 'did not say' notes; then false; fi"),
    ("shadow subscribe", "--from 127.0.0.1:9086"),
    ("shadow status", "--from 127.0.0.1:9086 | grep copied"),
    ("shadow unsubscribe", "--from 127.0.0.1:9086"),
    ("migrate run", "--from 127.0.0.1:9086 --skip users"),
    ("migrate verify", "--from 127.0.0.1:9086 --skip users"),
    ("migrate cancel", ""),
    ("migrate finish", "--from 127.0.0.1:9086 --skip users --force"),
    ("doctor", "--db d --rate 1000"),
];

/// These have `--url` only because they share the options of a group.
const WITHOUT_CONNECTION: [&str; 4] = ["token", "cluster", "backup list", "backup verify"];

/// The commands that have the options of InfluxDB 1.x's programs.
const INFLUX_COMMANDS: &str = "
    hyperbytedb influx -execute 'SHOW USERS' | grep admin
    hyperbytedb influx -type flux -execute 'buckets()'
    hyperbytedb influx -import -path points -database d
    hyperbytedb influxd backup -portable -db d v1
    hyperbytedb influxd restore -portable -db d -newdb v1_$round v1";

/// As [`SUBCOMMANDS`], for the `influx` of 2.x. They leave the node ready for another round.
#[rustfmt::skip]
const INFLUX_SUBCOMMANDS: [(&str, &str); 57] = [
    ("ping", ""),
    ("org list", ""),
    ("bucket create", "--name b >bucket"),
    ("bucket list", "--name d | grep -v d/autogen | grep -w d"),
    ("bucket update", "--id $(id_in bucket) --description new"),
    ("write", "--bucket b --file points"),
    ("query", r#"'from(bucket: "b") |> range(start: 0)'"#),
    ("v1 shell", "<<<'SHOW USERS'"),
    ("backup", "--bucket b v2"),
    ("restore", "--bucket b --new-bucket v2_$round v2"),
    ("delete", "--bucket b --start 1970-01-01T00:00:00Z --stop 1971-01-01T00:00:00Z"),
    ("v1 dbrp create", "--bucket-id $(id_in bucket) --db mapped --rp a >mapping"),
    ("v1 dbrp list", ""),
    ("v1 dbrp update", "--id $(id_in mapping) --rp b"),
    ("v1 dbrp delete", "--id $(id_in mapping)"),
    ("auth create", "--read-buckets >auth"),
    ("auth list", ""),
    ("auth inactive", "--id $(id_in auth)"),
    ("auth active", "--id $(id_in auth)"),
    ("auth delete", "--id $(id_in auth)"),
    ("v1 auth create", "--username old --no-password --read-bucket $(id_in bucket)"),
    ("v1 auth list", ""),
    ("v1 auth set-password", "--username old --password password"),
    ("v1 auth set-inactive", "--username old"),
    ("v1 auth set-active", "--username old"),
    ("v1 auth delete", "--username old"),
    ("user create", "--name anna >user"),
    ("user list", ""),
    ("user password", "--name anna --password password"),
    ("org members remove", "--member $(id_in user)"),
    ("org members add", "--member $(id_in user)"),
    ("org members list", ""),
    ("user delete", "--id $(id_in user)"),
    ("task create", r#"'option task = {name: "t", cron: "0 0 1 1 *"} buckets()' >task"#),
    ("task list", ""),
    ("task log list", "--task-id $(id_in task)"),
    ("task run list", "--task-id $(id_in task)"),
    ("task run retry", "--task-id $(id_in task) --run-id 0000000000000001 2>&1 | grep 'run not found'"),
    ("task retry-failed", ""),
    ("task update", "--id $(id_in task) --status inactive"),
    ("task delete", "--id $(id_in task)"),
    ("apply", "<<<'{apiVersion: influxdata.com/v2alpha1, kind: Dashboard, metadata: {name: plant}}'"),
    ("dashboards", "| grep plant"),
    ("export", "--dashboard-names plant"),
    ("export all", "| grep plant"),
    ("secret update", "--key k --value v"),
    ("secret list", ""),
    ("secret delete", "--key k"),
    ("remote create", "--name r --remote-url http://127.0.0.1:9086 --remote-api-token t >remote"),
    ("remote list", ""),
    ("remote update", "--id $(id_in remote) --description new"),
    ("replication create", "--name s --remote-id $(id_in remote) --local-bucket-id $(id_in bucket) --remote-bucket old >stream"),
    ("replication list", ""),
    ("replication update", "--id $(id_in stream) --description new"),
    ("replication delete", "--id $(id_in stream)"),
    ("remote delete", "--id $(id_in remote)"),
    ("bucket delete", "--name b"),
];

/// These need no node, or one that has no user yet.
const INFLUX_WITHOUT_LOGIN: [&str; 8] = [
    "version",
    "setup",
    "config",
    "config create",
    "config set",
    "config rm",
    "config list",
    "write dryrun",
];

/// The names of the manual pages that describe `--url`. They are generated from the definition of the command line.
fn subcommands_with_url() -> BTreeSet<String> {
    let sandbox = Sandbox::new();
    tools::run(&mut sandbox.command(&["man", "."]));

    fs::read_dir(sandbox.path())
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| fs::read_to_string(path).unwrap().contains(r"\fB\-\-url\fR"))
        .map(|path| path.file_stem().unwrap().to_string_lossy().into_owned())
        .collect()
}

/// The commands that `influx help` lists. It is generated from their definitions.
fn influx_subcommands() -> BTreeSet<String> {
    tools::run(&mut Sandbox::new().command(&["influx", "help"]))
        .lines()
        .filter_map(|line| line.strip_prefix("  influx ")?.split_once("  "))
        .map(|(name, _)| name.to_string())
        .collect()
}

fn assert_every_subcommand_is_listed() {
    let covered: BTreeSet<String> = SUBCOMMANDS
        .iter()
        .map(|(name, _)| *name)
        .chain(WITHOUT_CONNECTION)
        .map(|name| format!("hyperbytedb-{}", name.replace(' ', "-")))
        .collect();
    assert_eq!(covered, subcommands_with_url());

    let covered: BTreeSet<String> = INFLUX_SUBCOMMANDS
        .iter()
        .map(|(name, _)| *name)
        .chain(INFLUX_WITHOUT_LOGIN)
        .map(str::to_string)
        .collect();
    assert_eq!(covered, influx_subcommands());
}

#[test]
fn one_login_serves_every_subcommand_with_tls_and_authentication_in_namespace() {
    assert_every_subcommand_is_listed();

    let shell = IsolatedShell::create();
    let _pair = CertificateAuthority::new(shell.path(), "ca").sign(
        shell.path(),
        "node",
        FASTEST_KEY_KIND,
        "subjectAltName=DNS:localhost,IP:127.0.0.1,IP:127.0.0.2",
    );
    fs::write(shell.path().join("node.toml"), SECURED_NODE).unwrap();
    let subcommands = SUBCOMMANDS.map(|(name, rest)| format!("hyperbytedb {name} {rest}"));
    let influx_subcommands = INFLUX_SUBCOMMANDS
        .map(|(name, rest)| format!("hyperbytedb influx {name} {rest}"))
        .join("\n");

    let output = shell.run(&format!(
        "{START_SERVERS}
        hyperbytedb query --config node.toml \"{CREATE_ADMIN}\"
        {}
        round=1 {INFLUX_COMMANDS}
        {influx_subcommands}
        # Another address of the same node, with a token.
        hyperbytedb token create --operator | hyperbytedb login --url https://127.0.0.2:8086 --ca ca.pem --token-file /dev/stdin
        mkdir elsewhere; cp points elsewhere; cd elsewhere
        hyperbytedb health
        hyperbytedb backup --to backups
        round=2 {INFLUX_COMMANDS}
        {influx_subcommands}",
        subcommands.join("\n")
    ));
    assert!(
        output.contains("logged in to https://127.0.0.2:8086/ with a token"),
        "{output}"
    );
}

#[test]
fn login_elsewhere_redirects_no_health_check_backup_or_restore_in_namespace() {
    let output = IsolatedShell::create().run(
        "unset HYPERBYTEDB_URL
        export INFLUX_CONFIGS_PATH=$PWD/configs
        hyperbytedb serve >node.log 2>&1 &
        until hyperbytedb health --ready 2>/dev/null; do sleep 0.05; done
        hyperbytedb query 'CREATE DATABASE d'
        mkdir other
        (cd other; HYPERBYTEDB__SERVER__BIND_ADDRESS=127.0.0.2 exec hyperbytedb serve >log 2>&1) &
        until hyperbytedb health --ready --url 127.0.0.2 2>/dev/null; do sleep 0.05; done
        hyperbytedb login --url 127.0.0.2
        kill -9 $!; wait $! || true
        set -x
        hyperbytedb query 'SHOW DATABASES' 2>&1 | grep 127.0.0.2
        hyperbytedb health
        hyperbytedb influx ping
        hyperbytedb backup --to b
        hyperbytedb restore --from b --db d --as e
        hyperbytedb influxd backup -portable v1
        hyperbytedb influxd restore -portable -db d -newdb f v1
        hyperbytedb influx backup v2
        hyperbytedb influx restore --bucket d --new-bucket g v2

        # Every other source of an address comes first, too.
        HYPERBYTEDB_URL=127.0.0.1 hyperbytedb query 'SHOW DATABASES'
        touch node.toml
        hyperbytedb query --config node.toml 'SHOW DATABASES'
        hyperbytedb influx -port 8086 -execute 'SHOW DATABASES'
        INFLUX_HOST=127.0.0.1 hyperbytedb influx bucket list
        hyperbytedb influx config create -n local -u http://127.0.0.1:8086 -t any --active
        hyperbytedb influx bucket list

        # An empty file is no login.
        echo >$XDG_CONFIG_HOME/hyperbytedb/login.json
        hyperbytedb query 'SHOW DATABASES'",
    );
    assert!(
        output.contains("which requires no authentication"),
        "{output}"
    );
}

#[test]
fn login_that_does_not_parse_stops_only_the_commands_that_need_its_address_in_namespace() {
    let output = IsolatedShell::create().run(
        r#"unset HYPERBYTEDB_URL
        export INFLUX_CONFIGS_PATH=$PWD/configs
        hyperbytedb serve >node.log 2>&1 &
        until hyperbytedb health --ready 2>/dev/null; do sleep 0.05; done
        hyperbytedb query 'CREATE DATABASE d'
        file=$XDG_CONFIG_HOME/hyperbytedb/login.json
        mkdir -p $(dirname $file)
        is_refused() { if "$@" 2>error; then false; fi; cat error; grep -q "$file is not a valid login" error; }

        for content in '{"url": "http://hunter2/",}' '{"url": "hunter2"}' '"hunter2"'; do
            echo "$content" >$file
            is_refused hyperbytedb query 'DROP DATABASE d'
        done
        is_refused hyperbytedb influx -execute 'DROP DATABASE d'
        is_refused hyperbytedb influx bucket delete --name d
        is_refused hyperbytedb export --db d
        is_refused hyperbytedb migrate cancel

        hyperbytedb health
        hyperbytedb influx ping
        hyperbytedb influx -version
        hyperbytedb backup --to b
        hyperbytedb restore --from b --db d --as e
        hyperbytedb influxd backup -portable v1
        hyperbytedb influx backup v2
        hyperbytedb query --url 127.0.0.1 'SHOW DATABASES'
        hyperbytedb migrate cancel --to 127.0.0.1 2>&1 | grep 'no migration'
        hyperbytedb doctor --from 127.0.0.1 --to 127.0.0.1 >report 2>&1 || true
        if grep 'valid login' report; then false; fi
        hyperbytedb logout
        hyperbytedb query 'SHOW DATABASES'
        echo damaged >$file
        hyperbytedb login --url 127.0.0.1
        hyperbytedb query 'SHOW DATABASES'"#,
    );
    assert!(!output.contains("hunter2"), "{output}");
}

#[test]
fn login_for_the_default_node_adds_no_note_to_exports_and_writes_in_namespace() {
    let output = IsolatedShell::create().run(
        "unset HYPERBYTEDB_URL
        hyperbytedb serve >node.log 2>&1 &
        until hyperbytedb health --ready 2>/dev/null; do sleep 0.05; done
        hyperbytedb query 'CREATE DATABASE d'
        hyperbytedb login --url localhost
        echo 'm v=1 1' | hyperbytedb write --db d
        hyperbytedb export --db d --out nightly
        echo 'destructive:'
        hyperbytedb query 'DROP DATABASE d' 2>&1",
    );

    assert_eq!(output.matches("using the node").count(), 1, "{output}");
    assert!(output.contains("destructive:\nnote: using"), "{output}");
}

#[test]
fn login_redirects_no_init_script_in_namespace() {
    // Like `timeout influx` or a script for `sh`, these commands bypass the shell functions that add the address.
    let output = IsolatedShell::create().run(
        r#"unset HYPERBYTEDB_URL
        mkdir -p init $XDG_CONFIG_HOME/hyperbytedb
        echo '{"url": "https://localhost:8086/"}' >$XDG_CONFIG_HOME/hyperbytedb/login.json
        hyperbytedb query 'SHOW DATABASES' 2>&1 | grep https://localhost:8086
        echo "hyperbytedb influx -execute 'CREATE DATABASE created'" >init/1.sh
        echo "hyperbytedb influxd backup -portable -db created $PWD/backup" >init/2.sh
        echo "hyperbytedb influx -execute 'SHOW DATABASES' >$PWD/databases" >init/3.sh
        HYPERBYTEDB_INIT_DIR=init hyperbytedb influxd init
        cat databases"#,
    );
    assert!(output.lines().any(|line| line == "created"), "{output}");
}

fn start_secured_node() -> (Sandbox, Node) {
    let sandbox = Sandbox::new().with("auth", "enabled", "true");
    let node = sandbox.start();
    node.client().run(CREATE_ADMIN);
    (sandbox, node)
}

/// A command to which only its arguments and the login give an address.
fn command(sandbox: &Sandbox, arguments: &[&str]) -> Command {
    let mut command = sandbox.command(arguments);
    command.env("INFLUX_CONFIGS_PATH", "configs");
    command
}

fn login(sandbox: &Sandbox, node: &Node, password: &str) -> Command {
    let mut command = command(sandbox, &["login", "--url", node.url(), "--user", "admin"]);
    command.env("HYPERBYTEDB_PASSWORD", password);
    command
}

#[test]
fn login_asks_on_a_terminal_and_stores_only_what_the_node_accepts() {
    let (sandbox, node) = start_secured_node();
    let file = sandbox.path().join("config/hyperbytedb/login.json");
    let query = || command(&sandbox, &["query", "--url", node.url(), "SHOW USERS"]);

    let advice = format!("log in once with `hyperbytedb login --url {}/`", node.url());
    assert_failure(&mut query(), 1, &advice);
    for arguments in [
        &["-execute", "SHOW USERS"],
        &["bucket", "list"],
        &["backup", "b"],
    ] {
        let mut influx = command(
            &sandbox,
            &["influx", "-host", "127.0.0.1", "-port", node.port()],
        );
        assert_failure(influx.args(arguments), 1, &advice);
    }

    assert_failure(
        &mut command(&sandbox, &["login", "--url", node.url()]),
        1,
        "--token-file",
    );
    assert_failure(
        &mut login(&sandbox, &node, "wrong"),
        1,
        "nothing was stored",
    );
    assert_failure(
        login(&sandbox, &node, "secret").arg("--ca=ca.pem"),
        1,
        "https://",
    );
    assert!(!file.exists());

    let mut terminal = Terminal::open(&sandbox, &["login"]);
    terminal.expect(&["address ["]);
    terminal.press(&format!("{}\r", node.address()), &["user ("]);
    terminal.press("admin\r", &[]);
    terminal.enter_password("secret", &["as admin"]);
    assert_eq!(terminal.exit_code(), Some(0));
    assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);

    tools::run(&mut query());
    assert_failure(
        query().env("HYPERBYTEDB_PASSWORD", "other"),
        1,
        "leave out the password",
    );
    assert_failure(
        query().args(["--user", "other"]),
        1,
        "the password is missing",
    );
    tools::run(&mut command(
        &sandbox,
        &["query", "SET PASSWORD FOR admin = 'new'"],
    ));
    assert_failure(&mut query(), 1, "replace the stored login");

    for expected in ["logged out\n", "not logged in\n"] {
        assert_eq!(tools::run(&mut command(&sandbox, &["logout"])), expected);
    }
}

#[test]
fn second_login_on_a_terminal_offers_the_saved_address_and_keeps_its_certificate() {
    let (mut sandbox, node) = start_secured_node();
    node.stop();
    let tls = SelfSignedCert::new(sandbox.path());
    sandbox.set("server", "tls_enabled", "true");
    sandbox.set("server", "tls_cert_path", &quote_path(&tls.certificate));
    sandbox.set("server", "tls_key_path", &quote_path(&tls.key));
    let node = sandbox.start();
    let url = format!("https://localhost:{}/", node.port());
    tools::run(
        command(&sandbox, &["login", "--url", &url, "--user=admin", "--ca"])
            .arg(&tls.certificate)
            .env("HYPERBYTEDB_PASSWORD", "secret"),
    );

    let mut terminal = Terminal::open(&sandbox, &["login", "--user=admin"]);
    terminal.expect(&[&format!("address [{url}]")]);
    terminal.press("\r", &[]);
    terminal.enter_password("secret", &["as admin"]);
    assert_eq!(terminal.exit_code(), Some(0));
    tools::run(&mut command(&sandbox, &["query", "SHOW USERS"]));

    // It would wait for a password if it asked for one before it has reached the node.
    node.stop();
    let mut terminal = Terminal::open(&sandbox, &["login", "--user=admin", "--url", &url]);
    terminal.expect(&["does not respond"]);
    assert_eq!(terminal.exit_code(), Some(4));
}

#[test]
fn stored_credentials_go_to_no_other_server() {
    let (sandbox, node) = start_secured_node();
    tools::run(&mut login(&sandbox, &node, "secret"));
    let (sender, heads) = mpsc::channel();
    let record = move |head: &str, _: &[u8]| {
        sender.send(head.to_ascii_lowercase()).unwrap();
        Some(("401 Unauthorized", ""))
    };
    let other = HttpFaultProxy::with_interceptor(node.address(), 0, Box::new(record));

    for arguments in [
        &["query", "SHOW USERS", "--url"][..],
        &["migrate", "cancel", "--to"],
        &["migrate", "plan", "--from"],
        &["doctor", "--grafana"],
        &["influx", "bucket", "list", "--host"],
        &["login", "--url"],
    ] {
        let output = command(&sandbox, arguments)
            .arg(other.url())
            .output()
            .unwrap();

        let heads: String = heads.try_iter().collect();
        assert!(
            !heads.is_empty() && !heads.contains("basic"),
            "{arguments:?}: {heads}{output:?}"
        );
    }

    // Not even the node's own address gets them when it stands for InfluxDB.
    let mut plan = command(&sandbox, &["migrate", "plan", "--from", node.url()]);
    assert_failure(&mut plan, 1, "--from-user");
}

#[test]
fn command_that_destroys_exports_or_writes_names_the_node_of_the_login() {
    let (sandbox, node) = start_secured_node();
    tools::run(&mut login(&sandbox, &node, "secret"));
    let announcement = format!("note: using the node {}/", node.url());
    fs::write(sandbox.path().join("points"), "m v=1 1").unwrap();

    for (arguments, is_announced) in [
        (&["query", "CREATE DATABASE d"][..], false),
        (&["influx", "bucket", "list"], false),
        (&["write", "--db=d", "points"], true),
        (&["write", "--db=d", "points", "--url", node.url()], false),
        (&["import", "--db=d", "points"], true),
        (&["export", "--db=d", "--out=nightly"], true),
        (&["export", "--db=d", "--parquet", "--to=copy"], true),
        (&["influx", "write", "--bucket=d", "--file=points"], true),
        (&["influx", "-import", "-path=points", "-database=d"], true),
        (&["influx", "-database=d", "-execute=INSERT m v=1"], true),
        (
            &["influx", "-database=d", "-execute=SELECT v FROM m"],
            false,
        ),
        (&["influx", "bucket", "delete", "--name", "d"], true),
        (&["query", "SHOW DATABASES; DROP DATABASE d"], true),
        (&["query", "DROP DATABASE d", "--url", node.url()], false),
        (&["influx", "-execute", "DROP DATABASE d"], true),
        (&["token", "revoke", "0000000000000001"], true),
    ] {
        let stderr = command(&sandbox, arguments).output().unwrap().stderr;
        let stderr = String::from_utf8(stderr).unwrap();
        assert_eq!(
            stderr.starts_with(&announcement),
            is_announced,
            "{arguments:?}: {stderr}"
        );
    }
}
