use super::*;

const BROWSER: &str =
    "user-agent: Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko)";

fn policy(allowed: &[&str]) -> OriginPolicy {
    let entries: Vec<String> = allowed.iter().map(ToString::to_string).collect();
    OriginPolicy {
        allowed: AllowedOrigins::parse(&entries).unwrap(),
        uses_tls: false,
        ports: vec![8086, 8123],
    }
}

/// The verdict of a node without authentication.
fn decide(policy: &OriginPolicy, head: &str) -> OriginVerdict {
    policy.decide(&request(head), Protection::None)
}

/// Parses a request written as `METHOD host | name: value | …`.
fn request(head: &str) -> Request<()> {
    let mut parts = head.split(" | ");
    let (method, host) = parts.next().unwrap().split_once(' ').unwrap();
    let mut request = Request::builder().method(method).header(HOST, host);
    for header in parts {
        let header = if header == "browser" { BROWSER } else { header };
        let (name, value) = header.split_once(": ").unwrap();
        request = request.header(name, value);
    }
    request.body(()).unwrap()
}

const FOREIGN_REQUESTS: &[&str] = &[
    "POST 127.0.0.1:8086 | origin: https://evil.example | sec-fetch-site: cross-site",
    "POST 10.0.0.1:8086 | origin: http://evil.example",
    "OPTIONS 10.0.0.1:8086 | origin: http://evil.example",
    "POST 10.0.0.1:8086 | origin: null",
    "POST 10.0.0.1:8086 | origin: http://203.0.113.9",
    "POST 10.0.0.1:8086 | origin: http://localhost.evil.example",
    "POST 10.0.0.1:8086 | origin: http://10.0.0.1.evil.example",
    "POST 10.0.0.1:8086 | origin: http://evil.milan",
    "POST 10.0.0.1:8086 | origin: http://[2001:db8::1]",
    "POST 10.0.0.1:8086 | origin: http://evil.example | referer: http://localhost/",
    "POST db.example | origin: https://db.example:444 | sec-fetch-site: same-site",
    "GET 127.0.0.1:8086 | sec-fetch-site: cross-site | sec-fetch-dest: image",
    "GET 10.0.0.1:8086 | browser | referer: http://evil.example/",
    "GET 10.0.0.1:8086 | browser | accept: image/avif,*/*",
    // DNS rebinding attacks, some with extra headers that a page may add to same-origin requests.
    "POST evil.example:8086 | origin: http://evil.example:8086",
    "POST evil.example:8086 | origin: http://evil.example:8086 | x-hyperbytedb-console: 1",
    "POST evil.example:8086 | origin: http://evil.example:8086 | x-forwarded-for: 10.0.0.2",
    "POST evil.example | origin: http://evil.example",
    "GET evil.example:8086 | browser",
    "GET xn--a.evil.example:8086 | browser",
    "GET evil.example.:8086 | browser | x-hyperbytedb-console: 1 | x-forwarded-host: localhost",
    "GET evil.example:8086 | browser | sec-fetch-site: cross-site",
    "GET evil.example:8086 | user-agent: PowerShell | accept-language: * | connection: keep-alive",
];

#[test]
fn error_for_a_foreign_origin_mentions_the_config_key() {
    for head in FOREIGN_REQUESTS {
        let OriginVerdict::Reject(error) = decide(&policy(&["https://other.example"]), head) else {
            panic!("{head}");
        };
        assert!(error.to_string().contains("server.allowed_origins"));
    }
}

#[test]
fn wildcard_allows_every_page() {
    for head in FOREIGN_REQUESTS {
        assert_eq!(
            decide(&policy(&["*"]), head),
            OriginVerdict::Allow,
            "{head}"
        );
    }
}

#[test]
fn programs_and_console_are_allowed_by_default() {
    for head in [
        "POST db.example:8086 | user-agent: Telegraf/1.36",
        "POST db.example:8086 | browser",
        "GET db.example:8086 | user-agent: python-requests/2.32 | connection: keep-alive",
        "GET db.example:8086 | user-agent: Mozilla/5.0 (Windows NT 10.0) WindowsPowerShell/5.1",
        "GET db.example:8086 | sec-fetch-mode: cors | accept-language: * | connection: keep-alive",
        "GET db.example:8086 | user-agent: Grafana/9.5 | accept-language: de | x-forwarded-for: ::1",
        "POST 203.0.113.9:8086 | origin: http://203.0.113.9:8086",
        "GET 10.0.0.1:8086 | browser | x-hyperbytedb-console: 1",
        // Behind proxies that keep or replace `Host`, with and without TLS.
        "POST db.example | origin: https://db.example",
        "GET db.example | browser | sec-fetch-site: same-origin",
        "POST 127.0.0.1:8086 | origin: https://db.example | sec-fetch-site: same-origin",
        "POST 127.0.0.1:8086 | origin: http://db.example | x-hyperbytedb-console: 1",
        "POST db.example | origin: http://db.example | x-forwarded-for: 10.0.0.2",
    ] {
        assert_eq!(decide(&policy(&[]), head), OriginVerdict::Allow, "{head}");
    }
}

#[test]
fn local_pages_are_allowed_by_default() {
    for host in [
        "localhost:3000",
        "app.localhost",
        "127.0.0.2",
        "[::1]:3000",
        "192.168.1.9",
        "172.31.0.1",
        "100.101.1.1",
        "[fd00::1]",
        "[::ffff:10.0.0.1]",
        "nas",
        "NAS.local.",
        "pi.home.arpa",
    ] {
        for header in ["origin", "referer"] {
            let head =
                format!("GET db.example | sec-fetch-site: cross-site | {header}: http://{host}");
            assert_eq!(decide(&policy(&[]), &head), OriginVerdict::Allow, "{head}");
        }
    }
}

#[test]
fn browser_requests_of_unknown_origin_are_read_only() {
    for head in [
        "GET 10.0.0.1:8086 | browser",
        "GET nas:8086 | browser | accept: text/html",
        "GET 127.0.0.1:8086 | browser | sec-fetch-site: none",
    ] {
        assert_eq!(
            decide(&policy(&[]), head),
            OriginVerdict::ReadOnly,
            "{head}"
        );
    }
}

#[test]
fn listed_origin_matches_by_scheme_host_and_port() {
    let policy = policy(&["HTTPS://App.example:443/", "http://db.example:8086"]);
    let is_allowed = |head: &str| decide(&policy, head) == OriginVerdict::Allow;
    assert!(is_allowed("POST nas | origin: https://app.example"));
    assert!(is_allowed("GET nas | referer: https://app.example/a?b"));
    assert!(is_allowed(
        "GET db.example:8086 | browser | x-hyperbytedb-console: 1"
    ));
    assert!(!is_allowed("POST nas | origin: http://app.example"));
    assert!(!is_allowed("POST nas | origin: https://app.example:444"));
    assert!(!is_allowed("POST nas | origin: https://a.app.example"));
}

#[test]
fn rebinding_check_depends_on_tls_and_port() {
    let with_tls = OriginPolicy {
        uses_tls: true,
        ..policy(&[])
    };
    let head = "GET db.example:8086 | browser";
    assert_eq!(decide(&with_tls, head), OriginVerdict::ReadOnly);
    let on_port_80 = OriginPolicy {
        ports: vec![80],
        ..policy(&[])
    };
    let head = "POST evil.example | origin: http://evil.example | x-forwarded-for: 10.0.0.2";
    assert!(matches!(
        decide(&on_port_80, head),
        OriginVerdict::Reject(_)
    ));
}

#[test]
fn malformed_origin_entries_are_rejected() {
    for entry in [
        "",
        "app.example",
        "app.example:3000",
        "https://*.example",
        "https://app.example/path",
        "https://user@app.example",
    ] {
        assert!(AllowedOrigins::parse(&[entry.into()]).is_err(), "{entry}");
    }
}

#[test]
fn basic_credentials_allow_changes_only_to_programs_and_trusted_pages() {
    let verdict = |allowed: &[&str], head: &str, scheme: &str| {
        let request = request(&format!("{head} | authorization: {scheme} dTpw"));
        policy(allowed).decide(&request, Protection::Credentials)
    };

    for head in [
        "POST 10.0.0.1:8086 | origin: http://evil.example",
        "POST 10.0.0.1:8086 | origin: http://10.0.0.9",
        "POST 10.0.0.1:8086 | origin: null",
        "GET 10.0.0.1:8086 | browser",
        "GET 10.0.0.1:8086 | browser | referer: http://10.0.0.1:8086/console/",
        "GET db.example | sec-fetch-site: cross-site | sec-fetch-mode: navigate",
    ] {
        assert_eq!(
            verdict(&[], head, "Basic"),
            OriginVerdict::ReadOnly,
            "{head}"
        );
        assert_eq!(verdict(&[], head, "Token"), OriginVerdict::Allow, "{head}");
    }

    for head in [
        "GET db.example:8086 | user-agent: curl/8.5.0",
        "GET db.example:8086 | user-agent: Mozilla/5.0 | accept-language: en,* | connection: keep-alive",
        "GET db.example:8086 | sec-fetch-mode: cors | accept-language: * | connection: keep-alive",
        "POST db.example:8086 | browser",
        "POST db.example:8086 | origin: http://db.example:8086",
        "POST 127.0.0.1:8086 | origin: http://db.example | x-hyperbytedb-console: 1",
        "POST 10.0.0.1:8086 | origin: http://localhost:3000",
    ] {
        assert_eq!(verdict(&[], head, "Basic"), OriginVerdict::Allow, "{head}");
    }

    let from_nas = "POST 10.0.0.1:8086 | origin: http://nas";
    assert_eq!(
        verdict(&["http://nas"], from_nas, "Basic"),
        OriginVerdict::Allow
    );
    assert_eq!(
        verdict(&["http://pi"], from_nas, "Basic"),
        OriginVerdict::ReadOnly
    );
}

#[test]
fn only_browsers_have_a_password_dialog() {
    for (headers, expected) in [
        ("sec-fetch-site: none", true),
        (
            "user-agent: Mozilla/5.0 (X11; rv:128.0) Gecko/20100101 Firefox/128.0",
            true,
        ),
        (
            "user-agent: Mozilla/5.0 (X11) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/130",
            true,
        ),
        (
            "user-agent: node | sec-fetch-mode: cors | accept-language: *",
            false,
        ),
        (
            "user-agent: Mozilla/5.0 | accept-language: en,* | connection: keep-alive",
            false,
        ),
        (
            "user-agent: Mozilla/5.0 (Windows NT 10.0) WindowsPowerShell/5.1",
            false,
        ),
    ] {
        let request = request(&format!("GET nas | {headers}"));
        assert_eq!(
            has_password_dialog(request.headers()),
            expected,
            "{headers}"
        );
    }
}

#[test]
fn open_node_on_loopback_trusts_no_page_of_another_machine() {
    let policy = policy(&["http://pi.lan"]);
    let decide = |head: &str| policy.decide(&request(head), Protection::OwnMachine);

    for head in [
        "POST 127.0.0.1:8086 | origin: http://10.0.0.9",
        "GET 127.0.0.1:8086 | referer: http://hotel.lan/ | sec-fetch-site: cross-site",
        // DNS rebinding with local names.
        "POST hotel.lan:8086 | origin: http://hotel.lan:8086 | x-hyperbytedb-console: 1",
        "POST hotel:8086 | origin: http://hotel:8086 | x-forwarded-for: 10.0.0.2",
        "GET hotel.local:8123 | browser",
    ] {
        let verdict = decide(head);
        assert!(matches!(verdict, OriginVerdict::Reject(_)), "{head}");
    }

    for head in [
        "POST 127.0.0.1:8086 | origin: http://localhost:3000",
        "POST 127.0.0.1:8086 | origin: http://app.localhost",
        "POST 127.0.0.1:8086 | origin: http://[::1]:3000",
        "POST 127.0.0.1:8086 | origin: http://pi.lan",
        "POST db:8086 | user-agent: Telegraf/1.36",
        // The console behind proxies that replace or keep `Host`.
        "POST 127.0.0.1:8086 | origin: http://nas.lan | x-hyperbytedb-console: 1",
        "POST nas.lan | origin: http://nas.lan",
        "GET nas.lan:8080 | referer: http://nas.lan:8080/console/",
        "POST 10.0.0.1:8086 | origin: http://10.0.0.1:8086",
        "POST db.example | origin: https://db.example",
    ] {
        assert_eq!(decide(head), OriginVerdict::Allow, "{head}");
    }
}
