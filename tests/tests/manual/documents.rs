//! Checks that everything mentioned in documents exists: configuration keys, files and their sections. The tests in
//! `manual` execute the instructions.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use process_tests::{Sandbox, tools};

/// All configuration keys, as printed by the binary.
fn keys_of_configuration() -> Vec<String> {
    let shown = Sandbox::new()
        .command(&["config", "show"])
        .output()
        .expect("config show");
    assert!(shown.status.success());
    let mut section = String::new();
    let mut keys = Vec::new();
    for line in String::from_utf8_lossy(&shown.stdout).lines() {
        if let Some(name) = line.strip_prefix('[') {
            section = name.trim_end_matches(']').to_string();
        } else if let Some((key, _)) = line.split_once(" = ") {
            keys.push(format!("{section}.{key}"));
        }
    }
    assert!(keys.len() > 20, "{keys:?}");
    keys
}

/// The files in a directory with one of the given extensions.
fn files_below(directory: &Path, endings: &[&str], found: &mut Vec<PathBuf>) {
    let entries =
        fs::read_dir(directory).unwrap_or_else(|error| panic!("{}: {error}", directory.display()));
    for entry in entries {
        let path = entry.expect("an entry of a directory").path();
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        if path.is_dir() {
            files_below(&path, endings, found);
        } else if endings.iter().any(|ending| name.ends_with(ending)) {
            found.push(path);
        }
    }
}

/// The string literals and comments of a program.
fn texts_of(program: &str) -> String {
    let mut texts = String::new();
    let mut rest = program;
    while let Some(next) = rest.chars().next() {
        let length = if rest.starts_with("//") {
            let length = rest.find('\n').unwrap_or(rest.len());
            texts.push_str(&rest[2..length]);
            texts.push('\n');
            length
        } else if next == 'r' && (rest.starts_with("r\"") || rest.starts_with("r#\"")) {
            let (begin, end) = if rest.starts_with("r#") {
                (3, "\"#")
            } else {
                (2, "\"")
            };
            let length = rest[begin..].find(end).map_or(rest.len(), |at| begin + at);
            texts.push_str(&rest[begin..length]);
            texts.push('\n');
            (length + end.len()).min(rest.len())
        } else if next == '"' {
            let mut escaped = false;
            let is_end = |c: char| {
                let ends = c == '"' && !escaped;
                escaped = c == '\\' && !escaped;
                ends
            };
            let length = rest[1..].find(is_end).map_or(rest.len(), |at| 1 + at);
            texts.push_str(&rest[1..length]);
            texts.push('\n');
            (length + 1).min(rest.len())
        } else if rest.starts_with("'\"'") || rest.starts_with("'\\\"'") {
            rest[1..].find('\'').map_or(1, |at| at + 2)
        } else {
            next.len_utf8()
        };
        rest = &rest[length..];
    }
    texts
}

/// The words that look like a key in one of the sections.
fn keys_in<'a>(text: &'a str, sections: &BTreeSet<&str>) -> Vec<&'a str> {
    /// File extensions, because file names look like keys.
    const FILES: [&str; 9] = ["rs", "md", "py", "toml", "pem", "key", "json", "sock", "go"];
    let is_of_path = |c: char| c.is_ascii_alphanumeric() || c == '_' || c == '.';
    let is_of_key = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_' || c == '.';
    let words = text.split_inclusive(|c| !is_of_path(c));
    let paths = words.filter_map(|word| {
        let path = word.trim_end_matches(|c| !is_of_path(c));
        let is_call = word.len() > path.len() && word.ends_with('(');
        let path = path.trim_end_matches('.');
        let (section, key) = path.split_once('.')?;
        let ending = key.rsplit('.').next().unwrap_or_default();
        let is_key = sections.contains(section) && !is_call && !FILES.contains(&ending);
        let is_key = is_key && key.chars().all(is_of_key);
        is_key.then_some(path)
    });
    paths.collect()
}

#[test]
fn every_key_that_a_text_names_exists() {
    let keys = keys_of_configuration();
    let sections: BTreeSet<&str> = keys
        .iter()
        .filter_map(|key| key.split('.').next())
        .collect();
    let root = process_tests::beside("..");
    let mut files = Vec::new();
    for directory in ["docs", "hyperbytedb", "observability", "crates/daemon"] {
        files_below(&root.join(directory), &[".rs", ".md"], &mut files);
    }
    // This file contains invalid keys on purpose.
    files.retain(|file| !file.ends_with("config/src/tests.rs"));
    files.extend(["README.md", "ARCHITECTURE.md", "CHANGELOG.md"].map(|name| root.join(name)));
    let mut named = 0;
    let mut missing = Vec::new();
    for file in files {
        let text = fs::read_to_string(&file).expect("a file of the repository");
        let is_program = file.extension().is_some_and(|ending| ending == "rs");
        let text = if is_program { texts_of(&text) } else { text };
        for key in keys_in(&text, &sections) {
            named += 1;
            let exists = keys.iter().any(|own| own == key)
                || keys.iter().any(|own| own.starts_with(&format!("{key}.")));
            if !exists {
                missing.push(format!("{}: {key}", file.display()));
            }
        }
    }
    assert!(named > 100, "only {named} keys are named");
    assert!(missing.is_empty(), "{}", missing.join("\n"));
}

/// The documents for readers.
fn documents() -> Vec<PathBuf> {
    let root = process_tests::beside("..");
    let mut files = Vec::new();
    files_below(&root.join("docs"), &[".md"], &mut files);
    let top = [
        "README.md",
        "ARCHITECTURE.md",
        "CONTRIBUTING.md",
        "SECURITY.md",
    ];
    files.extend(top.map(|name| root.join(name)));
    files
}

/// The anchors of a document's sections, as GitHub generates them.
fn anchors(text: &str) -> BTreeSet<String> {
    let headings = text.lines().filter(|line| line.starts_with('#'));
    let anchor = |heading: &str| {
        let title = heading.trim_start_matches('#').trim().to_lowercase();
        let kept = title
            .chars()
            .filter(|c| c.is_alphanumeric() || " -_".contains(*c));
        kept.collect::<String>().replace(' ', "-")
    };
    headings.map(anchor).collect()
}

/// The targets of a document's links, except those to other sites.
fn links(text: &str) -> impl Iterator<Item = &str> {
    let links = text.split("](").skip(1);
    let places = links.filter_map(|rest| Some(rest.split_once(')')?.0));
    places.filter(|place| !place.contains("://"))
}

#[test]
fn every_link_leads_somewhere() {
    let mut broken = Vec::new();
    let mut followed = 0;
    for document in documents() {
        let text = fs::read_to_string(&document).expect("a file of the repository");
        for link in links(&text) {
            followed += 1;
            let (file, section) = link.split_once('#').unwrap_or((link, ""));
            let target = match file {
                "" => document.clone(),
                file => document.with_file_name(file),
            };
            let leads = match section {
                "" => target.exists(),
                section => {
                    fs::read_to_string(&target).is_ok_and(|text| anchors(&text).contains(section))
                }
            };
            if !leads {
                broken.push(format!("{}: {link}", document.display()));
            }
        }
    }
    assert!(followed > 20, "only {followed} links were found");
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}

#[test]
fn every_command_is_documented() {
    let help = tools::run(&mut Sandbox::new().command(&["--help"]));
    let (_, commands) = help.split_once("Commands:\n").expect("a list of commands");
    let commands = commands.lines().take_while(|line| !line.is_empty());
    let names = commands.filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    let names: Vec<&str> = names.filter(|name| !["", "help"].contains(name)).collect();
    assert!(names.len() > 15, "{help}");
    let place = process_tests::beside("../docs/command-line.md");
    let text = fs::read_to_string(place).expect("a file of the repository");
    for name in names {
        let command = format!("`hyperbytedb {name}");
        assert!(text.contains(&command), "docs/command-line.md: no {name}");
    }
}
