//! Checks of SQL that every way of installing a node must pass. The node listens on port 8086 and has a database `demo`.

use serde_json::{Value, json};

/// Runs shell commands and returns their output; panics if they fail.
pub type Shell<'a> = &'a dyn Fn(&str) -> String;

const CURL: &str = "curl --silent --show-error --noproxy '*' --max-time 100";
const URL: &str = "http://127.0.0.1:8086";

/// A shell command that sends a statement, and prints the body of the response and then its status on a new line.
pub fn request(statement: &str) -> String {
    format!(
        "{CURL} --write-out '\\n%{{http_code}}' '{URL}/api/v1/sql?db=demo' --data-urlencode \"q={statement}\""
    )
}

/// The status and the body in the output of [`request`].
pub fn parse_response(output: &str) -> (u16, Value) {
    let parsed = output
        .rsplit_once('\n')
        .and_then(|(body, status)| Some((status.parse().ok()?, serde_json::from_str(body).ok()?)));
    parsed.unwrap_or_else(|| panic!("not a JSON body and a status: {output}"))
}

/// Checks that the node answers a join, in an engine that is confined. `client` runs where the node's port is reachable,
/// and `host` where the node's files and processes are visible.
pub fn check_confined_engine(client: Shell, host: Shell, node_pid: u32) {
    check_join(client);
    check_engine_status(host, node_pid);
    check_file_is_refused(client, host);
}

/// Checks that the node refuses SQL and says how to get the engine.
pub fn check_missing_engine(client: Shell) {
    let (status, body) = parse_response(&client(&request("SELECT 1")));
    assert_eq!(status, 501, "{body}");
    let error = body["error"].as_str().unwrap();
    assert!(
        error.contains("hyperbytedb-engine") && error.contains("docs/reference/install.md"),
        "{error}"
    );
}

fn check_join(client: Shell) {
    let points = "used,host=a bytes=30i 1\nused,host=b bytes=5i 1\nused,host=c bytes=1i 1\n\
                  total,host=a bytes=100i 2\ntotal,host=b bytes=20i 2";
    client(&format!(
        "{CURL} --fail '{URL}/write?db=demo' --data-binary '{points}'"
    ));
    let join = "SELECT u.host AS name, t.bytes - u.bytes AS free \
                FROM used AS u JOIN total AS t ON u.host = t.host ORDER BY name";
    let (status, body) = parse_response(&client(&request(join)));
    assert_eq!(status, 200, "{body}");
    let expected = json!([{"name": "a", "free": 70}, {"name": "b", "free": 15}]);
    assert_eq!(body["data"], expected, "{body}");
}

/// A numeric field of the text of `/proc/PID/status`.
fn status_field(status: &str, name: &str) -> u32 {
    let mut fields = status.lines().filter_map(|line| line.split_once(':'));
    let field = fields.find(|(field, _)| *field == name);
    let (_, value) = field.unwrap_or_else(|| panic!("no {name} in:\n{status}"));
    value.trim().parse().unwrap()
}

/// systemd and Docker install seccomp filters too, so only an additional filter shows that the engine confined itself.
fn check_engine_status(host: Shell, node_pid: u32) {
    let node = host(&format!("cat /proc/{node_pid}/status"));
    // grep fails if an unrelated process exits while it reads.
    let children = host(&format!(
        "grep -lsE '^PPid:[[:space:]]+{node_pid}$' /proc/[0-9]*/status || true"
    ));
    assert!(!children.is_empty(), "the node has no engine process");
    for path in children.lines() {
        let engine = host(&format!("cat {path}"));
        assert_eq!(status_field(&engine, "Seccomp"), 2, "{engine}");
        assert_eq!(status_field(&engine, "NoNewPrivs"), 1, "{engine}");
        assert!(
            status_field(&engine, "Seccomp_filters") > status_field(&node, "Seccomp_filters"),
            "{engine}\n{node}"
        );
    }
}

fn check_file_is_refused(client: Shell, host: Shell) {
    let (path, content) = ("/var/lib/hyperbytedb/note.txt", "not-for-sql");
    host(&format!("echo {content} >{path}; chmod 644 {path}"));
    let output = client(&request(&format!("SELECT file('{path}')")));
    assert_eq!(parse_response(&output).0, 400, "{output}");
    assert!(!output.contains(content), "{output}");
    host(&format!("rm {path}"));
}
