//! Checks the settings that make builds quicker, so that none of them reaches a release or hides a test.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use toml::Table;

fn workspace_root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn read_toml(path: &Path) -> Table {
    fs::read_to_string(path).unwrap().parse().unwrap()
}

/// The crates for which a file sets a level of optimization.
fn crates_with_a_level(file: &str) -> Vec<String> {
    let settings = read_toml(&workspace_root().join(file));
    let packages = settings["profile"]["release"]["package"].as_table();
    let packages = packages.unwrap().iter();
    packages
        .filter(|(_, settings)| settings.get("opt-level").is_some())
        .map(|(name, _)| name.clone())
        .collect()
}

#[test]
fn crate_with_a_lower_level_has_a_level_for_releases() {
    let released = crates_with_a_level("scripts/dist.toml");
    let mut lowered = crates_with_a_level("Cargo.toml");
    assert!(!lowered.is_empty());

    lowered.retain(|name| !released.contains(name));
    assert!(lowered.is_empty(), "scripts/dist.toml lacks {lowered:?}");
}

/// One line for each crate of a build like that of `scripts/dist`.
fn cargo_tree(arguments: &[&str]) -> String {
    let output = Command::new(env!("CARGO"))
        .current_dir(workspace_root())
        .args(["tree", "--locked", "--workspace", "--edges", "no-dev"])
        .args(["--prefix", "none"])
        .args(arguments)
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn release_build_has_no_features_for_tests() {
    let crates = cargo_tree(&["--format", "{p} {f}"]);
    for (name, feature) in [
        ("tokio ", "test-util"),
        ("storage ", "test-hooks"),
        ("sql ", "test-hooks"),
    ] {
        let lines = crates.lines().filter(|line| line.starts_with(name));
        let lines: Vec<&str> = lines.collect();
        assert!(!lines.is_empty(), "{name}is not built");
        assert!(!lines.concat().contains(feature), "{lines:?}");
    }
}

fn read_sources(directory: &Path) -> String {
    let read = |path: PathBuf| {
        if path.is_dir() {
            return read_sources(&path);
        }
        String::from_utf8_lossy(&fs::read(path).unwrap()).into_owned()
    };
    let entries = fs::read_dir(directory).unwrap();
    entries.map(|entry| read(entry.unwrap().path())).collect()
}

fn has_unit_test(source: &str) -> bool {
    source.contains("#[test]") || source.contains("#[tokio::test")
}

/// Returns true if a comment has a code block that is not marked as text.
fn has_example(source: &str) -> bool {
    let fences = source.lines().filter_map(|line| {
        let line = line.trim_start();
        line.strip_prefix("/// ```")
            .or(line.strip_prefix("//! ```"))
    });
    let mut opening_fences = fences.step_by(2);
    opening_fences.any(|language| !["text", "ignore"].contains(&language))
}

#[test]
fn skipped_test_programs_have_no_tests() {
    let members = cargo_tree(&["--depth", "0"]);
    let directories = members.lines().filter_map(|line| line.split_once('('));
    let mut skipped_count = 0;
    for (name, directory) in directories {
        let directory = Path::new(directory.trim_end_matches(')'));
        let manifest = read_toml(&directory.join("Cargo.toml"));
        let is_off = |target: &toml::Value, key: &str| target.get(key) == Some(&false.into());

        if !directory.join("src").exists() {
            // A package of test programs alone.
            continue;
        }

        let source = read_sources(&directory.join("src"));
        if is_off(&manifest["lib"], "test") {
            assert!(!has_unit_test(&source), "{name}has `test = false`");
            skipped_count += 1;
        }
        if is_off(&manifest["lib"], "doctest") {
            assert!(!has_example(&source), "{name}has `doctest = false`");
        }

        let programs = manifest.get("bin").and_then(toml::Value::as_array);
        for program in programs.into_iter().flatten() {
            let path = directory.join(program["path"].as_str().unwrap());
            let is_hidden =
                is_off(program, "test") && has_unit_test(&fs::read_to_string(&path).unwrap());
            assert!(!is_hidden, "{} has `test = false`", path.display());
        }
    }
    assert!(skipped_count > 0, "{members}");
}
