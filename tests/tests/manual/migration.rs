//! The migrations to a node, exactly as the reference has them: by hand from a stopped InfluxDB, and from a running one.

use process_tests::manual::{IsolatedShell, page_blocks};
use process_tests::tools;

const REFERENCE: &str = "docs/reference/from-influxdb.md";

/// Starts an InfluxDB with points and a continuous query.
const SETUP_SCRIPT: &str = "
    mkdir old
    cat >old.conf <<END
reporting-disabled = true
bind-address = \"127.0.0.1:8088\"
[meta]
dir = \"$PWD/old/meta\"
[data]
dir = \"$PWD/old/data\"
wal-dir = \"$PWD/old/wal\"
[monitor]
store-enabled = false
[http]
bind-address = \"127.0.0.1:18086\"
[ifql]
enabled = false
END
    influxd run -config old.conf >influxd.log 2>&1 &
    OLD=$!
    old() { curl --silent --fail --retry 50 --retry-delay 0 --retry-all-errors \"http://127.0.0.1:18086$@\"; }
    old /query --data-urlencode 'q=CREATE DATABASE telegraf; CREATE USER anna WITH PASSWORD '\"'secret'\"'' >/dev/null
    old /query --data-urlencode 'q=CREATE CONTINUOUS QUERY c ON telegraf BEGIN SELECT max(v) INTO n FROM m GROUP BY time(1d) END' >/dev/null
    seq 100 | sed 's/.*/m v=& &/' | old '/write?db=telegraf' --data-binary @-";
/// Prints the final state.
const CHECK_SCRIPT: &str = "
    hyperbytedb query --db telegraf 'SELECT count(v) FROM m' | tail -1
    hyperbytedb query 'SHOW USERS; SHOW CONTINUOUS QUERIES'";

/// The page's blocks with these tags, adapted to the test's user, addresses and directories.
fn steps(tags: &str) -> Vec<String> {
    let blocks = page_blocks(REFERENCE);
    let steps = blocks.iter().filter(|block| block.is_tagged(tags));
    steps
        .map(|block| {
            let text = block
                .text
                .replace("http://old:8086", "http://127.0.0.1:18086");
            let text = text.replace("http://new:8086", "http://127.0.0.1:8086");
            let text = text.replace("127.0.0.1:8096", "127.0.0.1:8086");
            let text = text.replace("sudo ", "");
            let text = text.replace("/var/lib/influxdb", "old");
            let text = text.replace("systemctl stop influxdb", "kill $OLD; wait $OLD || true");
            text.replace("/backup", "backup")
        })
        .collect()
}

#[test]
fn migration_guide_works_in_namespace() {
    tools::find_program("influxd", "influxdb");
    let late_write = "old '/write?db=telegraf' --data-binary 'm v=1 1000'";
    let finish = steps("sh stopped-migration").concat();
    assert!(finish.contains("migrate finish"), "{finish}");
    run_and_check(&[late_write, &finish]);

    let steps = steps("sh migration");
    assert!(steps.len() >= 3, "{steps:#?}");
    // A point written after the first step must reach the node, either as a shadow copy (a write that InfluxDB
    // forwards) or through the last migration step.
    let (first, rest) = steps.split_at(1);
    let output = run_and_check(&[&first.concat(), late_write, &rest.concat()]);
    for next in ["run --from=/backup", "finish --from=/var/lib/influxdb"] {
        let command = format!("    hyperbytedb migrate {next} --to=http://127.0.0.1:8086/\n");
        assert!(output.contains(&command), "{output}");
    }
}

fn run_and_check(commands: &[&str]) -> String {
    let verification = steps("sh verification").concat();
    assert!(verification.contains("migrate verify"), "{verification}");
    let commands = commands.join("\n");
    let script = [SETUP_SCRIPT, &commands, &verification, CHECK_SCRIPT].join("\n");
    let output = IsolatedShell::create().run_with_node(&script);
    assert!(output.contains("equal"), "{output}");
    assert!(output.contains(",101\n"), "{output}");
    assert!(output.contains("anna,false"), "{output}");
    assert!(
        output.contains("CREATE CONTINUOUS QUERY c ON telegraf"),
        "{output}"
    );
    output
}
