//! The messages quoted in `docs/troubleshooting.md` must exist in the programs.

use std::fs;
use std::path::Path;

use process_tests::node::files_below;

/// Messages of libraries.
const OF_OTHERS: [&str; 1] = ["invalid peer certificate"];

/// The source code of all programs, with multi-line strings joined.
fn sources() -> String {
    let mut text = String::new();
    for name in [
        "hyperbytedb",
        "replicator",
        "proto",
        "crates",
        "observability",
    ] {
        for file in files_below(&process_tests::beside("..").join(name), ".rs") {
            text.push_str(&source(&file));
        }
    }
    text
}

fn source(file: &Path) -> String {
    let text = fs::read_to_string(file).unwrap();
    let mut lines = text.split("\\\n");
    let first = lines.next().unwrap_or_default().to_string();
    lines.fold(first, |text, line| text + line.trim_start())
}

#[test]
fn every_message_is_one_that_a_program_has() {
    let page = fs::read_to_string(process_tests::beside("../docs/troubleshooting.md")).unwrap();
    let sources = sources();
    let mut looked_at = 0;
    let mut missing = Vec::new();
    for table in page.split("\n| Message |").skip(1) {
        let rows = table
            .lines()
            .skip(2)
            .take_while(|line| line.starts_with("| "));
        for message in rows.filter_map(|row| row.split('`').nth(1)) {
            looked_at += 1;
            let mut parts = message.split('…').map(str::trim);
            let is_known = parts.all(|part| sources.contains(part));
            if !is_known && !OF_OTHERS.contains(&message) {
                missing.push(message);
            }
        }
    }
    assert!(looked_at > 20, "only {looked_at} messages");
    assert!(missing.is_empty(), "{missing:#?}");
}
