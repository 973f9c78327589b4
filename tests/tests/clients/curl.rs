//! `curl` in scripts and cron jobs.

use std::fs;

use process_tests::{Sandbox, environment, tools};

fn curl(arguments: &[&str]) -> String {
    tools::run(
        environment::command("curl")
            .args(["--silent", "--show-error", "--fail-with-body"])
            .args(arguments),
    )
}

#[test]
fn curl_can_create_a_database_and_write_and_query_points() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let url = |path: &str| format!("{}{path}", node.url());
    let empty_result = "{\"results\":[{\"statement_id\":0}]}\n";
    assert_eq!(
        curl(&[
            "-XPOST",
            &url("/query"),
            "--data-urlencode",
            "q=CREATE DATABASE cron"
        ]),
        empty_result
    );
    let write = url("/write?db=cron&precision=s");
    assert_eq!(
        curl(&[
            "-i",
            "-XPOST",
            &write,
            "--data-binary",
            "load,host=a v=0.5 1700000000"
        ])
        .lines()
        .next(),
        Some("HTTP/1.1 204 No Content")
    );
    let file = sandbox.path().join("lines.txt");
    fs::write(
        &file,
        "load,host=a v=0.75 1700000060\nload,host=b v=1 1700000060\n\n# end\n",
    )
    .unwrap();
    assert_eq!(
        curl(&[
            "-u",
            "user:password",
            &write,
            "--data-binary",
            &format!("@{}", file.display())
        ]),
        ""
    );
    let response = curl(&[
        "-G",
        &url("/query?pretty=true"),
        "--data-urlencode",
        "db=cron",
        "--data-urlencode",
        "epoch=s",
        "--data-urlencode",
        "q=SELECT max(v) FROM load",
    ]);
    assert!(
        response.contains("\"max\"\n") && response.contains("1700000060,\n"),
        "{response}"
    );
    let csv = curl(&[
        "-H",
        "Accept: application/csv",
        "-G",
        &url("/query"),
        "--data-urlencode",
        "db=cron",
        "--data-urlencode",
        "q=SELECT v FROM load WHERE host='b'",
    ]);
    assert_eq!(csv, "name,tags,time,v\nload,,1700000060000000000,1\n");
    let statements = sandbox.path().join("queries.txt");
    fs::write(&statements, "SHOW DATABASES; SHOW MEASUREMENTS ON cron").unwrap();
    let response = curl(&[
        "-F",
        &format!("q=<{}", statements.display()),
        &url("/query"),
    ]);
    assert!(
        response.contains("[[\"cron\"]]") && response.contains("[[\"load\"]]"),
        "{response}"
    );
}
