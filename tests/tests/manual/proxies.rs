//! `docs/reference/security.md`: proxies in front of a node must pass the requests of clients.

use std::fs;

use process_tests::manual::{IsolatedShell, page_blocks};
use process_tests::tools;

/// Creates a certificate for the page's host name, and a write body that exceeds nginx's default size limit.
const SETUP_SCRIPT: &str = "
    openssl req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=example -keyout key.pem -out cert.pem \
        -addext subjectAltName=DNS:influx.example.com 2>/dev/null
    hyperbytedb query 'CREATE DATABASE d'
    seq 200000 | sed 's/.*/cpu,host=a v=& &/' >lines";
/// The requests of a client on the node's machine, and of one elsewhere that claims to be Grafana.
const REQUESTS: &str = "
    curl='curl --silent --fail --cacert cert.pem --connect-to influx.example.com:443:127.0.0.1:443'
    $curl --retry 50 --retry-delay 0 --retry-all-errors https://influx.example.com/ping
    $curl 'https://influx.example.com/write?db=d' --data-binary @lines
    $curl 'https://influx.example.com/query?db=d' --data-urlencode 'q=SELECT count(v) FROM cpu'
    ip address add 192.0.2.7/32 dev lo
    curl --silent --cacert cert.pem --connect-to influx.example.com:443:192.0.2.7:443 --user-agent Grafana/12.0.0 \
        'https://influx.example.com/query?q=SHOW+DATABASES'";

/// Starts a proxy with the configuration from the page, and sends requests to the node through it.
fn check_proxy(name: &str, adapt_config: impl Fn(&str) -> String, start_command: &str) {
    tools::find_program(name, name);
    let shell = IsolatedShell::create();
    let blocks = page_blocks("docs/reference/security.md");
    let block = blocks.iter().find(|block| block.is_tagged(name)).unwrap();
    fs::write(shell.path().join("proxy.conf"), adapt_config(&block.text)).unwrap();
    let output = shell.run_with_node(&format!("{SETUP_SCRIPT}\n{start_command}\n{REQUESTS}"));
    assert!(output.contains(",200000]"), "{output}");
    assert!(output.contains("a proxy has forwarded"), "{output}");
}

#[test]
fn nginx_config_allows_large_writes_in_namespace() {
    let adapt_config = |server: &str| {
        let server = server.replace("/etc/nginx/", "");
        // Only root may write to the default directories.
        let paths = ["client_body", "proxy", "fastcgi", "scgi", "uwsgi"]
            .map(|kind| format!("{kind}_temp_path {kind};\n"))
            .concat();
        format!("events {{}}\npid nginx.pid;\nhttp {{\naccess_log off;\n{paths}{server}}}\n")
    };
    let start_command = "nginx -p \"$PWD\" -c \"$PWD/proxy.conf\" -e error.log -g 'user root;'";
    check_proxy("nginx", adapt_config, start_command);
}

#[test]
fn caddy_config_allows_large_writes_in_namespace() {
    // Otherwise, Caddy would ask a CA for a certificate, which needs a public name.
    let adapt_config = |site: &str| {
        site.replace(
            " {\n    reverse",
            " {\n    tls cert.pem key.pem\n    reverse",
        )
    };
    let start_command =
        "HOME=$PWD caddy run --config proxy.conf --adapter caddyfile >caddy.log 2>&1 &";
    check_proxy("caddy", adapt_config, start_command);
}
