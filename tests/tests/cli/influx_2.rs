//! Scripts for the `influx` of InfluxDB 2.x.

mod commands;
mod configs;
mod restore;
mod templates;
mod write;

use std::fs;
use std::os::unix::fs::PermissionsExt;

use process_tests::http_faults::HttpFaultProxy;
use process_tests::{Node, Sandbox, advice, environment, tools};

use crate::influx::{assert_failure, link};

const SETUP: &str = "influx setup --host $URL -u ida -p long-enough -o mill -b flour -r 2d --force";

/// A script that stops at its first failure.
fn script(sandbox: &Sandbox, node: &Node, text: &str) -> std::process::Command {
    let mut command = environment::command("bash");
    let path = format!(
        "{}:{}",
        sandbox.path().display(),
        std::env::var("PATH").unwrap()
    );
    command.args(["-ec", text]).current_dir(sandbox.path());
    command.env("PATH", path).env("URL", node.url());
    command.env("INFLUX_CONFIGS_PATH", sandbox.path().join("configs"));
    command.env("XDG_CONFIG_HOME", sandbox.path().join("config"));
    command
}

/// Starts a node and sets it up, after which commands need no flags.
fn start(sandbox: &Sandbox) -> Node {
    link(sandbox, "influx");
    link(sandbox, "hyperbytedb");
    let node = sandbox.start();
    let table = tools::run(&mut script(sandbox, &node, SETUP));
    assert_eq!(
        table.trim_end(),
        "User\tOrganization\tBucket\nida\tmill\t\tflour"
    );
    node
}

/// Runs a script that must succeed, and returns its standard output without the last line break.
#[track_caller]
fn run(sandbox: &Sandbox, node: &Node, text: &str) -> String {
    let output = script(sandbox, node, text).output().unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{text}\n{stdout}{stderr}");
    stdout.trim_end().to_string()
}

/// The field `v` of the measurement `m`, in the order of time. The node must have no authentication.
fn values(node: &Node, database: &str) -> Vec<i64> {
    let rows = node.client().rows(database, "SELECT v FROM m");
    rows.iter()
        .map(|row| row[1].as_f64().unwrap() as i64)
        .collect()
}

/// Starts a node without authentication that has the bucket `d`, and saves no config.
fn start_open(sandbox: &Sandbox) -> Node {
    link(sandbox, "influx");
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    node
}

fn secured() -> Sandbox {
    Sandbox::new().with("auth", "enabled", "true")
}

#[test]
fn flags_for_users_cover_all_users_but_all_access_covers_only_its_own() {
    let sandbox = secured();
    let node = start(&sandbox);
    let text = r#"
        influx user create -n otto >/dev/null
        reader=$(influx auth create --read-users --hide-headers | awk '{print $2}')
        writer=$(influx auth create --write-users --read-users --hide-headers | awk '{print $2}')
        all=$(influx auth create --all-access --hide-headers | awk '{print $2}')
        for token in $reader $all; do influx user list -t $token --hide-headers | wc -l; done
        for token in $reader $all $writer; do
            curl -s -o /dev/null -w '%{http_code} ' -H "Authorization: Token $token" $URL/api/v2/users -d '{"name":"eve"}'
        done
    "#;
    assert_eq!(run(&sandbox, &node, text), "2\n1\n401 401 201");
}

#[test]
fn provisioning_script_cuts_ids_and_tokens_out_of_tables() {
    let sandbox = secured();
    let node = start(&sandbox);
    let text = r#"
        bran=$(influx bucket create -n bran -r 1w --hide-headers | cut -f 1)
        influx bucket update -i $bran -r 30d --hide-headers | cut -f 2,3
        writer=$(influx auth create -d 'the scale' --write-bucket $bran --hide-headers | cut -f 3)
        influx write -t $writer -b bran -p us 'm,sack=a v=1 7300000000000000'
        printf 'ignored\nm,b,2,7300000001\n' | influx write -t $writer --bucket-id $bran -p s --skipHeader 1 \
            --header '#datatype measurement,tag,double,dateTime:number' --header m,sack,v,time
        influx delete -b bran --start 2201-01-01T00:00:00Z --stop 2202-01-01T00:00:00Z -p 'sack="a"'
        influx user create -n otto -p long-enough >/dev/null
        all=$(influx auth create --all-access -u otto --hide-headers | awk '{print $2}')
        influx query -t $all --raw 'from(bucket: "bran") |> range(start: 0, stop: 2202-01-01) |> keep(columns: ["_value"])' | grep ^,, | tr -d '\r'
        influx v1 dbrp create --bucket-id $bran --db silo --rp weeks --default --hide-headers | cut -f 2,4,5
        influx v1 auth create --username ida --password only-looks --read-bucket $bran --json | grep '"token"'
        influx -port ${URL##*:} -username ida -password only-looks -database silo -format csv -execute 'SELECT v FROM m'
        influx v1 auth set-inactive --username ida --json | grep '"status"'
        task=$(echo 'option task = {name: "sift", every: 1h} from(bucket: "bran") |> range(start: -1h)' | influx task create --hide-headers | cut -f 1)
        influx task update -i $task --status inactive --hide-headers | cut -f 2,5,6
        influx config create -n other -u http://localhost:1 -t secret >/dev/null
        influx config ls --hide-headers | cut -f 1,2
    "#;
    let expected = "bran\t720h0m0s\n,,0,2\nsilo\tweeks\ttrue\n\t\"token\": \"ida\",\nname,time,v\nm,7300000001000000000,2\n\
        \t\"status\": \"inactive\",\nsift\tinactive\t1h\n*\tdefault\n\tother";
    assert_eq!(
        tools::run(&mut script(&sandbox, &node, text)).trim_end(),
        expected
    );
    let configs = fs::metadata(sandbox.path().join("configs")).unwrap();
    assert_eq!(configs.permissions().mode() & 0o777, 0o600);
    for (text, status, message) in [
        (SETUP, 1, "has already been set up"),
        ("influx bucket create -n bran", 1, "already exists"),
        ("influx bucket list -t wrong", 1, "401"),
        (
            "influx auth create --write-bucket ''",
            1,
            "16 hexadecimal digits",
        ),
        ("influx write -b bran 'm v='", 1, "unable to parse"),
        ("influx restore --full .", 1, "hyperbytedb restore"),
        ("influx org create -n other", 2, "one organization"),
    ] {
        assert_failure(&mut script(&sandbox, &node, text), status, message);
    }
}

#[test]
fn restored_buckets_keep_their_names_and_descriptions() {
    let sandbox = secured();
    let node = start(&sandbox);
    let text = r#"
        influx bucket create -n bran -d 'the husks' >/dev/null
        influx bucket create -n bran/coarse >/dev/null
        influx write -b bran 'm v=1 1'
        influx write -b bran/coarse 'm v=2 2'
        influx backup nightly >/dev/null
        influx restore nightly --bucket bran/coarse --new-bucket sifted >/dev/null
        influx restore nightly --bucket bran --new-bucket flour/old >/dev/null
        HYPERBYTEDB_PASSWORD=long-enough ./hyperbytedb restore --from nightly --db bran --as again --url $URL --user ida >/dev/null
        for name in sifted flour/old again; do
            influx bucket list --json | grep -B 9 "\"name\": \"$name\"" | grep -o '"description.*'
            influx query --raw "from(bucket: \"$name\") |> range(start: 0) |> keep(columns: [\"_value\"])" | grep ^,, | tr -d '\r'
        done
    "#;
    link(&sandbox, "hyperbytedb");
    let husks = "\"description\": \"the husks\",\n,,0,1";
    let expected = format!("\"description\": \"\",\n,,0,2\n{husks}\n{husks}");
    assert_eq!(
        tools::run(&mut script(&sandbox, &node, text)).trim_end(),
        expected
    );
    assert_failure(
        &mut script(&sandbox, &node, "influx restore nightly"),
        1,
        "already exists",
    );
}

#[test]
fn password_or_token_with_a_colon_manages_buckets_and_tokens() {
    let text = r#"
        influx setup --host $URL -u ida -p long:enough -o mill -b flour -t ida:token --force >/dev/null
        for INFLUX_TOKEN in ida:long:enough ida:token; do
            export INFLUX_TOKEN
            bran=$(influx bucket create -n bran --hide-headers | cut -f 1)
            influx bucket update -i $bran -n meal >/dev/null
            influx bucket list -n meal --hide-headers | cut -f 2
            token=$(influx auth create --write-bucket $bran --hide-headers | cut -f 1)
            influx auth list | grep -c $bran
            influx auth delete -i $token >/dev/null
            influx bucket delete -n meal >/dev/null
        done
    "#;

    for sandbox in [secured(), Sandbox::new()] {
        link(&sandbox, "influx");
        let node = sandbox.start();
        assert_eq!(run(&sandbox, &node, text), "meal\n1\nmeal\n1");
    }
}

#[test]
fn delete_with_a_password_as_its_token_needs_the_id_of_the_bucket() {
    let sandbox = Sandbox::new();
    let node = start_open(&sandbox);
    node.client()
        .run("CREATE RETENTION POLICY archive ON d DURATION INF REPLICATION 1");
    let text = "
        export INFLUX_HOST=$URL INFLUX_TOKEN=ida:password
        for bucket in d d/archive; do influx write -b $bucket 'm v=1 1'; done
        range='--start 1970-01-01T00:00:00Z --stop 1971-01-01T00:00:00Z'
        influx delete -b d $range 2>&1 | grep -e --bucket-id
        influx delete --bucket-id $(influx bucket list -n d --hide-headers | cut -f 1) $range
    ";

    run(&sandbox, &node, text);

    assert_eq!(values(&node, "d"), [0_i64; 0]);
    assert_eq!(node.client().rows("d", "SELECT v FROM archive.m").len(), 1);
}

#[test]
fn delete_that_cannot_look_up_its_bucket_deletes_nothing() {
    let sandbox = Sandbox::new();
    let node = start_open(&sandbox);
    node.client().write("d", "m v=1 1");
    let hide_buckets = |head: &str, _: &[u8]| {
        head.contains("/api/v2/buckets")
            .then_some(("404 Not Found", ""))
    };
    let proxy = HttpFaultProxy::with_interceptor(node.address(), 0, Box::new(hide_buckets));
    let text = "influx delete --host $PROXY -t any -b d --start 1970-01-01T00:00:00Z --stop 1971-01-01T00:00:00Z";

    let mut delete = script(&sandbox, &node, text);
    assert_failure(delete.env("PROXY", proxy.url()), 1, "--bucket-id");

    assert_eq!(values(&node, "d"), [1]);
}

#[test]
fn bucket_with_the_name_of_a_database_is_refused_with_the_command_that_lists_it_so() {
    let sandbox = secured();
    let node = start(&sandbox);
    let refusal = |name: &str| {
        let mut create = script(&sandbox, &node, r#"influx bucket create -n "$NAME""#);
        assert_failure(create.env("NAME", name), 1, "already exists")
    };

    for (name, policy) in [("home", "autogen"), ("ida's $HOME", "month")] {
        let create = format!("CREATE DATABASE {name:?} WITH DURATION 30d NAME {policy}");
        let mut query = sandbox.command(&["query", "--url", node.url(), "--user", "ida", &create]);
        tools::run(query.env("HYPERBYTEDB_PASSWORD", "long-enough"));
        assert!(!refusal(&format!("{name}/{policy}")).contains("bucket update"));

        let message = refusal(name);
        run(
            &sandbox,
            &node,
            advice::find(&message, "hyperbytedb influx"),
        );

        let list = run(&sandbox, &node, r"influx bucket list | tr -s '\t'");
        assert!(list.contains(&format!("\t{name}\t720h")), "{list}");
        assert!(!refusal(name).contains("bucket update"));
    }
}

#[test]
fn refused_delete_by_field_advises_no_wider_delete() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    let delete = "influx delete -b flour --start 2020-01-01T00:00:00Z --stop 2020-01-02T00:00:00Z -p '_field=\"v\"'";

    let message = assert_failure(&mut script(&sandbox, &node, delete), 1, "by field");

    let (_, advice) = message.split_once("is not supported").unwrap();
    assert!(advice.contains("`hyperbytedb correct`"), "{message}");
    assert!(!advice.to_lowercase().contains("delete"), "{message}");
}

#[test]
fn raw_query_that_fails_after_its_first_rows_prints_them_and_exits_with_a_failure() {
    let sandbox = Sandbox::new();
    let node = start_open(&sandbox);
    let lines: String = (0..30_000).map(|time| format!("a v=1 {time}\n")).collect();
    node.client().write("d", &format!("{lines}z v=\"text\" 1"));

    let flux = r#"from(bucket: "d") |> range(start: 0) |> filter(fn: (r) => r._value + 1.0 > 0.0)"#;
    let command = format!("influx query --host $URL --raw '{flux}'");
    let output = script(&sandbox, &node, &command).output().unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr);

    assert!(
        stdout.lines().count() > 20_000 && stdout.contains(",error,reference"),
        "{stderr}"
    );
    assert_eq!(output.status.code(), Some(1));
    assert!(stderr.contains("the result is incomplete"), "{stderr}");
}
