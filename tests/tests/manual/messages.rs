//! The messages quoted on the two troubleshooting pages must exist in the programs, and so must the pages and sections
//! that the programs name.

use std::fs;
use std::path::Path;

use process_tests::node::find_files;

/// Messages that come from third-party libraries.
const LIBRARY_MESSAGES: [&str; 1] = ["invalid peer certificate"];

/// The source code of all programs, with multi-line strings joined.
fn read_all_sources() -> String {
    let mut text = String::new();
    for name in [
        "hyperbytedb",
        "replicator",
        "proto",
        "crates",
        "observability",
    ] {
        for file in find_files(&process_tests::tests_path("..").join(name), ".rs") {
            text.push_str(&read_source(&file));
        }
    }
    text
}

fn read_source(file: &Path) -> String {
    let text = fs::read_to_string(file).unwrap();
    let mut lines = text.split("\\\n");
    let first = lines.next().unwrap_or_default().to_string();
    lines.fold(first, |text, line| text + line.trim_start())
}

#[test]
fn quoted_messages_exist_in_sources() {
    let pages = ["repair", "cluster"].map(|folder| {
        let path = process_tests::tests_path(&format!("../docs/{folder}/troubleshooting.md"));
        fs::read_to_string(path).unwrap()
    });
    let sources = read_all_sources();
    let text = pages.concat();
    let mut message_count = 0;
    let mut missing = Vec::new();
    for table in text.split("\n| Message |").skip(1) {
        let rows = table
            .lines()
            .skip(2)
            .take_while(|line| line.starts_with("| "));
        for message in rows.filter_map(|row| row.split('`').nth(1)) {
            message_count += 1;
            let mut parts = message.split('…').map(str::trim);
            let exists = parts.all(|part| sources.contains(part));
            if !exists && !LIBRARY_MESSAGES.contains(&message) {
                missing.push(message);
            }
        }
    }
    assert!(message_count > 20, "only {message_count} messages");
    assert!(missing.is_empty(), "{missing:#?}");
}

/// The page that follows a `docs/` in a program, if it is one.
fn page_at_start(text: &str) -> Option<&str> {
    let is_path_char = |c: char| c.is_ascii_alphanumeric() || "-/".contains(c);
    let (name, rest) = text.split_at(text.find(|c| !is_path_char(c))?);
    rest.starts_with(".md").then_some(name)
}

/// The heading that a string literal names before a `docs/`, as in `see "Saved files" in docs/cluster/mirrors.md`.
fn heading_at_end(text: &str) -> Option<&str> {
    let (_, heading) = text.strip_suffix("\\\" in ")?.rsplit_once("\\\"")?;
    Some(heading)
}

#[test]
fn pages_and_sections_named_in_sources_exist() {
    let sources = read_all_sources();
    let mut heading_count = 0;
    for (offset, folder) in sources.match_indices("docs/") {
        let Some(name) = page_at_start(&sources[offset + folder.len()..]) else {
            continue;
        };
        let page = fs::read_to_string(process_tests::tests_path(&format!("../docs/{name}.md")))
            .unwrap_or_else(|error| panic!("docs/{name}.md: {error}"));

        if let Some(heading) = heading_at_end(&sources[..offset]) {
            heading_count += 1;
            let exists = page.contains(&format!("# {heading}\n"));
            assert!(exists, "docs/{name}.md lacks {heading:?}");
        }
    }
    assert!(heading_count > 5, "only {heading_count} sections are named");
}
