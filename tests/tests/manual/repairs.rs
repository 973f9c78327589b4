//! Follows the pages of `docs/repair/` and `docs/cluster/`, each in the situation that it describes.
//!
//! A script in `repairs/` causes the trouble, runs the blocks that are tagged `step NAME`, and checks the points.
//! `repairs/machines.sh` has the functions that the scripts share.

use std::fs;
use std::path::PathBuf;

use process_tests::manual::{CodeBlock, IsolatedShell, assert_output_matches, parse_blocks};
use process_tests::node::find_files;
use process_tests::{tests_path, tools};

/// The indentation of a block in a numbered list.
const LIST_INDENT: &str = "   ";

fn script_path(name: &str) -> PathBuf {
    tests_path("tests/manual/repairs").join(name)
}

/// The blocks of a page, including those in lists.
fn read_blocks(page: PathBuf) -> Vec<CodeBlock> {
    let text = fs::read_to_string(page).unwrap();
    let lines: Vec<&str> = text
        .lines()
        .map(|line| line.strip_prefix(LIST_INDENT).unwrap_or(line))
        .collect();
    parse_blocks(&lines.join("\n"))
}

fn all_blocks() -> Vec<CodeBlock> {
    ["../docs/repair", "../docs/cluster"]
        .into_iter()
        .flat_map(|folder| find_files(&tests_path(folder), ".md"))
        .flat_map(read_blocks)
        .collect()
}

fn step_name(block: &CodeBlock) -> Option<&str> {
    match block.tags.as_slice() {
        [_, kind, name] if kind == "step" => Some(name),
        _ => None,
    }
}

/// Replaces each number with 0, because the sizes, times and names of files in an example differ from run to run.
fn without_numbers(text: &str) -> String {
    let mut result = String::new();
    for character in text.chars() {
        if !character.is_ascii_digit() {
            result.push(character);
        } else if !result.ends_with('0') {
            result.push('0');
        }
    }
    result
}

/// Runs a script, and returns its output with the packages' paths.
fn follow_in(shell: &IsolatedShell, script: &str) -> String {
    let steps = shell.path().join("steps");
    fs::create_dir(&steps).unwrap();
    for block in all_blocks() {
        if let Some(name) = step_name(&block) {
            assert!(!steps.join(name).exists(), "two steps are called {name}");
            fs::write(steps.join(name), &block.text).unwrap();
        }
    }
    shell.add_program("s3s-fs", &tools::s3s_fs());

    let output = shell.run(&format!(
        "source '{}'; source '{}'",
        script_path("machines.sh").display(),
        script_path(script).display()
    ));

    output.replace(shell.path().join("local").to_str().unwrap(), "")
}

fn follow(script: &str) -> String {
    follow_in(&IsolatedShell::create(), script)
}

/// Checks that the output has each `text example` of the given pages.
fn assert_has_examples(output: &str, pages: &[&str]) {
    let output = without_numbers(output);
    for page in pages {
        let mut examples = read_blocks(tests_path(&format!("../docs/{page}.md")));
        examples.retain(|block| block.is_tagged("text example"));
        assert!(!examples.is_empty(), "{page} has no example");

        for example in examples {
            assert_output_matches(&output, &without_numbers(&example.text));
        }
    }
}

#[test]
fn every_step_is_taken_by_a_script() {
    let scripts: String = find_files(&script_path(""), ".sh")
        .iter()
        .map(|path| fs::read_to_string(path).unwrap())
        .collect();
    let words: Vec<&str> = scripts
        .split(|character: char| !character.is_alphanumeric() && !"-_".contains(character))
        .collect();
    let blocks = all_blocks();

    let untaken: Vec<&str> = blocks
        .iter()
        .filter_map(step_name)
        .filter(|name| {
            !words
                .windows(2)
                .any(|pair| pair == ["step", name] || pair == ["step_text", name])
        })
        .collect();
    assert!(untaken.is_empty(), "{untaken:?}");
}

#[test]
fn only_commands_that_need_kubernetes_are_left_untagged() {
    let untagged: Vec<CodeBlock> = all_blocks()
        .into_iter()
        .filter(|block| block.tags == ["sh"] && !block.text.starts_with("kubectl"))
        .collect();
    assert!(untagged.is_empty(), "{untagged:#?}");
}

#[test]
fn corrupt_files_are_found_and_put_back_or_given_up_in_namespace() {
    let output = follow("corrupt_file.sh");

    assert_has_examples(&output, &["repair/check", "repair/corrupt-file"]);
}

#[test]
fn corrupt_or_lost_catalog_is_rebuilt_with_all_points_in_namespace() {
    let output = follow("catalog.sh");

    assert_has_examples(&output, &["repair/catalog"]);
}

#[test]
fn corrupt_or_refused_wal_gives_back_its_readable_points_in_namespace() {
    let shell = IsolatedShell::create();
    let library = tools::compile_library(&script_path("bad_sector.c"), shell.path());
    fs::rename(library, shell.path().join("bad-sector.so")).unwrap();

    let output = follow_in(&shell, "wal.sh");

    assert_has_examples(&output, &["repair/corrupt-wal"]);
}

#[test]
fn orphans_are_listed_merged_and_removed_in_namespace() {
    let output = follow("orphans.sh");

    assert_has_examples(&output, &["repair/orphans"]);
}

#[test]
fn points_in_memory_survive_the_repair_of_a_failed_disk_in_namespace() {
    follow("io_error.sh");
}

#[test]
fn lost_node_and_lost_objects_come_back_from_each_other_in_namespace() {
    let output = follow("lost_node.sh");

    assert_has_examples(&output, &["repair/lost-everything", "repair/lost-objects"]);
}

#[test]
fn restored_node_gets_newer_points_back_and_resumes_exports_and_senders_in_namespace() {
    let output = follow("old_mirror.sh") + &follow("checklist.sh");

    assert_has_examples(
        &output,
        &["repair/after-a-restore", "repair/refused-mirror"],
    );
}

#[test]
fn commands_of_the_runbook_show_the_trouble_in_namespace() {
    let shell = IsolatedShell::create();
    fs::copy(tools::faketime(), shell.path().join("faketime.so")).unwrap();

    follow_in(&shell, "runbook.sh");
}

#[test]
fn member_gets_its_points_back_after_damage_to_files_or_wal_in_namespace() {
    follow("damaged_member.sh");
}

#[test]
fn cluster_keeps_its_points_through_failures_of_members_in_namespace() {
    follow("failed_members.sh");
}

#[test]
fn undelivered_points_of_an_emptied_member_come_back_from_its_mirror_in_namespace() {
    follow("saved_files.sh");
}
