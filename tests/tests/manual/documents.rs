//! Checks that the configuration keys, files and sections that the documents mention exist. The other tests in `manual`
//! execute the instructions.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use process_tests::{Sandbox, environment, tools};

/// All configuration keys, as printed by the binary.
fn config_keys() -> Vec<String> {
    let output = Sandbox::new()
        .command(&["config", "show"])
        // Unless they are set, these keys are left out.
        .env("HYPERBYTEDB__AUTH__ENABLED", "false")
        .env(
            "HYPERBYTEDB__CARDINALITY__MAX_TAG_VALUES_PER_MEASUREMENT",
            "1",
        )
        .output()
        .expect("config show");
    assert!(output.status.success());
    let mut section = String::new();
    let mut keys = Vec::new();
    for line in String::from_utf8_lossy(&output.stdout).lines() {
        if let Some(name) = line.strip_prefix('[') {
            section = name.trim_end_matches(']').to_string();
            keys.push(section.clone());
        } else if let Some((key, _)) = line.split_once(" = ") {
            keys.push(format!("{section}.{key}"));
        }
    }
    assert!(keys.len() > 20, "{keys:?}");
    keys
}

/// The keys that a node still accepts, although `config show` does not print them.
fn obsolete_keys() -> Vec<String> {
    let path = process_tests::tests_path("../docs/reference/configuration.md");
    let page = fs::read_to_string(path).expect("a file of the repository");
    let (_, list) = page
        .split_once("## Obsolete keys\n")
        .expect("the section on obsolete keys");
    list.lines()
        .filter_map(|line| line.strip_prefix("- `")?.strip_suffix('`'))
        .map(str::to_string)
        .collect()
}

/// The files in a directory with one of the given extensions.
fn collect_files(directory: &Path, extensions: &[&str], files: &mut Vec<PathBuf>) {
    let entries =
        fs::read_dir(directory).unwrap_or_else(|error| panic!("{}: {error}", directory.display()));
    for entry in entries {
        let path = entry.expect("an entry of a directory").path();
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        if path.is_dir() {
            collect_files(&path, extensions, files);
        } else if extensions.iter().any(|extension| name.ends_with(extension)) {
            files.push(path);
        }
    }
}

/// The string literals and comments of a program.
fn extract_strings_and_comments(program: &str) -> String {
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
            let length = rest[begin..]
                .find(end)
                .map_or(rest.len(), |offset| begin + offset);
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
            let length = rest[1..]
                .find(is_end)
                .map_or(rest.len(), |offset| 1 + offset);
            texts.push_str(&rest[1..length]);
            texts.push('\n');
            (length + 1).min(rest.len())
        } else if rest.starts_with("'\"'") || rest.starts_with("'\\\"'") {
            rest[1..].find('\'').map_or(1, |offset| offset + 2)
        } else {
            next.len_utf8()
        };
        rest = &rest[length..];
    }
    texts
}

/// Finds the words that look like a configuration key (`section.key`) in one of the given sections.
fn find_keys<'a>(text: &'a str, sections: &BTreeSet<&str>) -> Vec<&'a str> {
    /// File extensions to ignore, because file names also look like keys.
    const EXTENSIONS: [&str; 10] = [
        "conf", "rs", "md", "py", "toml", "pem", "key", "json", "sock", "go",
    ];
    let is_path_char = |c: char| c.is_ascii_alphanumeric() || c == '_' || c == '.';
    let is_key_char =
        |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_' || c == '.';
    let words = text.split_inclusive(|c| !is_path_char(c));
    let paths = words.filter_map(|word| {
        let path = word.trim_end_matches(|c| !is_path_char(c));
        let is_call = word.len() > path.len() && word.ends_with('(');
        let path = path.trim_end_matches('.');
        let (section, key) = path.split_once('.')?;
        let extension = key.rsplit('.').next().unwrap_or_default();
        let is_key = sections.contains(section) && !is_call && !EXTENSIONS.contains(&extension);
        let is_key = is_key && key.chars().all(is_key_char);
        is_key.then_some(path)
    });
    paths.collect()
}

#[test]
fn mentioned_config_keys_exist() {
    let keys = [config_keys(), obsolete_keys()].concat();
    let sections: BTreeSet<&str> = keys
        .iter()
        .filter_map(|key| key.split('.').next())
        .collect();
    let root = process_tests::tests_path("..");
    let mut files = Vec::new();
    for directory in ["docs", "hyperbytedb", "observability", "crates/daemon"] {
        collect_files(&root.join(directory), &[".rs", ".md"], &mut files);
    }
    // This file contains invalid keys on purpose.
    files.retain(|file| !file.ends_with("config/src/tests.rs"));
    files.extend(["README.md", "ARCHITECTURE.md", "CHANGELOG.md"].map(|name| root.join(name)));
    let mut mention_count = 0;
    let mut missing = Vec::new();
    for file in files {
        let text = fs::read_to_string(&file).expect("a file of the repository");
        let is_program = file.extension().is_some_and(|extension| extension == "rs");
        let text = if is_program {
            extract_strings_and_comments(&text)
        } else {
            text
        };
        for key in find_keys(&text, &sections) {
            mention_count += 1;
            // The instances of a repeated section have the same keys.
            let names = key.split('.').filter(|name| name.parse::<u32>().is_err());
            if !keys.contains(&names.collect::<Vec<_>>().join(".")) {
                missing.push(format!("{}: {key}", file.display()));
            }
        }
    }
    assert!(mention_count > 100, "only {mention_count} keys are named");
    assert!(missing.is_empty(), "{}", missing.join("\n"));
}

/// The user-facing documents.
fn documents(root: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    collect_files(&root.join("docs"), &[".md"], &mut files);
    let top_level = [
        "README.md",
        "ARCHITECTURE.md",
        "CHANGELOG.md",
        "CONTRIBUTING.md",
        "SECURITY.md",
    ];
    files.extend(top_level.map(|name| root.join(name)));
    files
}

/// The anchors of a document's sections, as GitHub generates them.
fn anchors(text: &str) -> BTreeSet<String> {
    let headings = text.lines().filter(|line| line.starts_with('#'));
    let anchor = |heading: &str| {
        let title = heading.trim_start_matches('#').trim().to_lowercase();
        let allowed = title
            .chars()
            .filter(|c| c.is_alphanumeric() || " -_".contains(*c));
        allowed.collect::<String>().replace(' ', "-")
    };
    headings.map(anchor).collect()
}

/// The targets of a document's links, except those to other sites.
fn links(text: &str) -> impl Iterator<Item = &str> {
    let links = text.split("](").skip(1);
    let targets = links.filter_map(|rest| Some(rest.split_once(')')?.0));
    targets.filter(|target| !target.contains("://"))
}

fn assert_links_resolve(root: &Path) {
    let mut broken = Vec::new();
    let mut link_count = 0;
    for document in documents(root) {
        let text = fs::read_to_string(&document).expect("a file of the repository");
        for link in links(&text) {
            link_count += 1;
            let (file, section) = link.split_once('#').unwrap_or((link, ""));
            let target = match file {
                "" => document.clone(),
                file => document.with_file_name(file),
            };
            let resolves = match section {
                "" => target.exists(),
                section => {
                    fs::read_to_string(&target).is_ok_and(|text| anchors(&text).contains(section))
                }
            };
            if !resolves {
                broken.push(format!("{}: {link}", document.display()));
            }
        }
    }
    assert!(link_count > 20, "only {link_count} links were found");
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}

#[test]
fn document_links_resolve() {
    assert_links_resolve(&process_tests::tests_path(".."));
}

#[test]
fn packaged_manual_has_every_page_and_no_broken_link() {
    let repository = process_tests::tests_path("..");
    let package = tempfile::tempdir().unwrap();

    tools::run(environment::command(repository.join("scripts/manual")).arg(package.path()));

    assert_eq!(
        documents(package.path()).len(),
        documents(&repository).len()
    );
    assert_links_resolve(package.path());
}

/// The pages of `docs/` that a text cites, each with its section, or with an empty one.
fn citations(text: &str) -> impl Iterator<Item = (&str, &str)> {
    let is_outside_link = |c: char| !c.is_ascii_alphanumeric() && !"-_/.#".contains(c);
    text.split("docs/")
        .skip(1)
        .filter_map(move |rest| rest.split(is_outside_link).next())
        .map(|link| link.trim_end_matches('.'))
        .map(|link| link.split_once('#').unwrap_or((link, "")))
        .filter(|(page, _)| Path::new(page).extension() == Some("md".as_ref()))
}

/// `messages.rs` checks the sections that the programs cite by their headings.
#[test]
fn pages_and_sections_cited_by_programs_deployments_and_scripts_exist() {
    let repository = process_tests::tests_path("..");
    let top_level = [
        ".env.example",
        "Dockerfile",
        "Makefile",
        "docker-compose.yml",
    ];
    let mut files = top_level.map(|name| repository.join(name)).to_vec();
    for directory in ["console/src", "deploy", "scripts"] {
        collect_files(&repository.join(directory), &[""], &mut files);
    }
    for directory in [
        "crates",
        "engine/src",
        "hyperbytedb",
        "observability",
        "proto",
        "replicator",
    ] {
        collect_files(&repository.join(directory), &[".rs", ".flux"], &mut files);
    }
    // Python's cache may be from an earlier commit.
    files.retain(|file| file.extension() != Some("pyc".as_ref()));

    let mut broken = Vec::new();
    let mut section_count = 0;
    for file in files {
        let bytes = fs::read(&file).expect("a file of the repository");
        for (page, section) in citations(&String::from_utf8_lossy(&bytes)) {
            section_count += usize::from(!section.is_empty());
            let resolves = fs::read_to_string(repository.join("docs").join(page))
                .is_ok_and(|text| section.is_empty() || anchors(&text).contains(section));
            if !resolves {
                broken.push(format!("{}: docs/{page}#{section}", file.display()));
            }
        }
    }

    assert!(
        section_count > 20,
        "only {section_count} sections are cited"
    );
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}

#[test]
fn help_and_installation_page_name_the_directory_of_the_packaged_manual() {
    let read = |path: &str| {
        fs::read_to_string(process_tests::tests_path("..").join(path))
            .expect("a file of the repository")
    };
    let help = tools::run(&mut Sandbox::new().command(&["--help"]));

    for text in [
        help,
        read("docs/guide/install.md"),
        read("docs/reference/install.md"),
        read("scripts/package"),
        read("Dockerfile"),
    ] {
        assert!(text.contains("/usr/share/doc/hyperbytedb"), "{text}");
    }
}

#[test]
fn every_command_is_documented() {
    let help = tools::run(&mut Sandbox::new().command(&["--help"]));
    let (commands, _) = help.split_once("Options:\n").expect("a list of commands");
    let names = commands
        .lines()
        .filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    let names: Vec<&str> = names.filter(|name| !["", "help"].contains(name)).collect();
    assert!(names.len() > 15, "{help}");
    let path = process_tests::tests_path("../docs/reference/command-line.md");
    let text = fs::read_to_string(path).expect("a file of the repository");
    for name in names {
        let command = format!("`hyperbytedb {name}");
        assert!(
            text.contains(&command),
            "docs/reference/command-line.md: no {name}"
        );
    }
}
