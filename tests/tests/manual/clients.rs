//! `docs/reference/clients.md`: runs the examples for the published libraries. Each code fence names a language and says `run`.

use std::fs;

use process_tests::manual::{CodeBlock, IsolatedShell, page_blocks};
use process_tests::tools;

/// The command that runs the program in a block; `None` if the block is not a program.
fn example_command(
    block: &CodeBlock,
    number: usize,
    directory: &std::path::Path,
) -> Option<String> {
    let language = block.tags.first()?;
    if !block.is_tagged(&format!("{language} run")) {
        return None;
    }

    let write = |extension: &str| {
        let file = directory.join(format!("example-{number}.{extension}"));
        fs::write(&file, &block.text).unwrap();
        file.display().to_string()
    };
    Some(match language.as_str() {
        "python" => {
            let file = write("py");
            let python = tools::python("clients");
            format!("{} {file}", python.display())
        }
        "javascript" => {
            let file = write("js");
            let install_dir = tools::npm_packages();
            format!(
                "NODE_PATH={}/node_modules node {file}",
                install_dir.display()
            )
        }
        "go" => tools::build_go(&write("go")).display().to_string(),
        _ => return None,
    })
}

#[test]
fn library_examples_work_in_namespace() {
    let shell = IsolatedShell::create();
    let blocks = page_blocks("docs/reference/clients.md");
    let commands: Vec<String> = blocks
        .iter()
        .enumerate()
        .filter_map(|(number, block)| example_command(block, number, shell.path()))
        .collect();
    assert_eq!(commands.len(), 5);
    let output = shell.run_with_node(&commands.join("\n"));
    assert_eq!(output.matches("Oslo").count(), 4, "{output}");
    assert_eq!(output.lines().count(), 4, "{output}");
}
