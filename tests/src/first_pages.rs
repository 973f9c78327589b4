//! Follows the guide's first pages in order, on one node, as a reader would who has installed it in one of two ways.
//!
//! A reader takes the blocks `sh run`, and those whose tags name the installation: `clone` after `make run`, and `db1`
//! with the packages. A `toml` block goes into `node.toml`, and the node is restarted. For a block that is tagged
//! `stopped`, the node is stopped before and started afterwards.

use crate::machines::merge_settings;
use crate::manual::{CodeBlock, assert_output_matches, page_blocks};

/// The administrator's password in the manual.
pub const PASSWORD: &str = "secret";
/// The commands that ask a reader for that password.
const ASKING_COMMANDS: [&str; 2] = ["hyperbytedb login", "hyperbytedb reset-password"];

/// How a node was installed.
#[derive(Debug)]
pub struct Installation<'a> {
    /// The tag of its blocks.
    pub tag: &'a str,
    /// The path of `node.toml`.
    pub config_path: &'a str,
    /// What that file holds at first.
    pub config: &'a str,
    /// A path for the password, which the node's user can read.
    pub password_path: &'a str,
    /// Shell commands that start the node, and wait until it serves.
    pub start: &'a str,
    /// Shell commands that stop the node, and wait until it has exited.
    pub stop: &'a str,
}

impl Installation<'_> {
    /// Starts the node, and follows the pages with the given names in `docs/`. `run` gets all steps as one script, and
    /// returns its output.
    ///
    /// # Panics
    /// When a page has no output for this installation, or the output differs.
    pub fn follow(&self, pages: &[&str], run: impl FnOnce(&str) -> String) {
        let mut steps = vec![
            format!("echo {PASSWORD} >{}", self.password_path),
            self.start.to_string(),
        ];
        let mut config = self.config.to_string();
        let mut expected = String::new();

        for page in pages {
            let blocks = self.select(page_blocks(&format!("docs/{page}.md")));
            assert!(
                blocks.iter().any(|block| block.is_tagged("text output")),
                "{page}.md shows no output on {}",
                self.tag
            );

            for block in blocks {
                if block.is_tagged("text output") {
                    expected.push_str(&block.text);
                } else if block.is_tagged("toml") {
                    config = merge_settings(&config, &block.text);
                    let write = format!("cat >{} <<'END'\n{config}END", self.config_path);
                    steps.push(self.while_stopped(&write));
                } else if block.has_tag("stopped") {
                    steps.push(self.while_stopped(&self.with_password(&block)));
                } else {
                    steps.push(self.with_password(&block));
                }
            }
        }

        assert_output_matches(&run(&steps.join("\n")), &expected);
    }

    /// The blocks for this installation. An output counts if a step was taken since the previous one.
    fn select(&self, mut blocks: Vec<CodeBlock>) -> Vec<CodeBlock> {
        let mut has_step = false;
        blocks.retain(|block| {
            if block.is_tagged("text output") {
                return std::mem::take(&mut has_step);
            }

            let is_step = block.is_tagged("sh run") || block.has_tag(self.tag);
            has_step |= is_step;
            is_step
        });
        blocks
    }

    fn while_stopped(&self, commands: &str) -> String {
        [self.stop, commands, self.start].join("\n")
    }

    /// The commands of a block, which read the password from a file where a reader would type it.
    fn with_password(&self, block: &CodeBlock) -> String {
        let mut commands = block.commands();
        for command in ASKING_COMMANDS {
            let with_file = format!("{command} --password-file {}", self.password_path);
            commands = commands.replace(command, &with_file);
        }
        commands
    }
}
