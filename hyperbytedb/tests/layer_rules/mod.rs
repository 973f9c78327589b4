//! Finds the dependencies between the modules of a crate in its `use` lines. Shared by the tests of all crates with
//! layers.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

/// The allowed dependencies between the modules of a crate.
pub struct LayerRules {
    /// The layers, lowest first. A module may use the modules of earlier rows.
    pub levels: &'static [&'static [&'static str]],
    /// Dependencies that are allowed within one layer, as pairs of a module and the module that it uses.
    pub exceptions: &'static [(&'static str, &'static str)],
    /// Modules above all others, which may use anything.
    pub top: &'static [&'static str],
    /// The names of test files and directories.
    pub tests: &'static [&'static str],
}

impl LayerRules {
    /// The violations in a source directory: the `src` of a crate, or the directory of a module in it.
    pub fn violations(&self, source: &Path) -> Vec<String> {
        let mut violations = Vec::new();
        self.visit(source, source, None, &mut violations);
        violations
    }

    fn level(&self, module: &str) -> usize {
        if self.top.contains(&module) {
            return self.levels.len();
        }
        let level = self.levels.iter().position(|row| row.contains(&module));
        level.unwrap_or_else(|| panic!("{module} has no level"))
    }

    fn visit(
        &self,
        source: &Path,
        directory: &Path,
        module: Option<&str>,
        violations: &mut Vec<String>,
    ) {
        for entry in fs::read_dir(directory).unwrap() {
            let path = entry.unwrap().path();
            let name = path.file_stem().unwrap().to_string_lossy().into_owned();
            let module = module.unwrap_or(&name);
            if self.tests.contains(&name.as_str()) {
                continue;
            }
            if path.is_dir() {
                self.visit(source, &path, Some(module), violations);
                continue;
            }
            if path.extension().is_none_or(|extension| extension != "rs") {
                continue;
            }
            for dependency in used_modules(source, &path) {
                let pair = (module, dependency.as_str());
                let is_below = self.level(&dependency) < self.level(module);
                let is_allowed =
                    dependency == module || is_below || self.exceptions.contains(&pair);
                if !is_allowed && !self.top.contains(&module) {
                    violations.push(format!("{} uses {dependency}", path.display()));
                }
            }
        }
    }
}

/// Returns the top-level modules of `source` that a file refers to through a `crate::` or `super::` path.
fn used_modules(source: &Path, file: &Path) -> BTreeSet<String> {
    let text = fs::read_to_string(file).unwrap();
    // Tests may use anything.
    let code = text.split("#[cfg(test)]").next().unwrap_or_default();
    let parents = source.iter().rev().take_while(|name| *name != "src");
    let module_path = parents.fold(String::new(), |path, name| {
        format!("{}::{path}", name.display())
    });
    let depth = file.strip_prefix(source).unwrap().iter().count();
    let mut modules = BTreeSet::new();
    for prefix in [format!("crate::{module_path}"), "super::".repeat(depth)] {
        for rest in code.split(&prefix).skip(1) {
            modules.extend(first_segments(rest).map(str::to_string));
        }
    }
    // Ignore type names only at the crate root, which may re-export the types of its modules. In any other module, such
    // a re-export would hide a dependency.
    modules.retain(|name| !module_path.is_empty() || name.starts_with(char::is_lowercase));
    modules
}

/// Returns the first segment of the path that `text` starts with. If `text` starts with a `{…}` group, returns the
/// first segment of each path in the group.
fn first_segments(text: &str) -> impl Iterator<Item = &str> {
    let mut starts = vec![0];
    if text.starts_with('{') {
        let mut depth = 0;
        for (index, character) in text.char_indices() {
            depth += i32::from(character == '{') - i32::from(character == '}');
            match (depth, character) {
                (0, _) => break,
                (1, '{' | ',') => starts.push(index + 1),
                _ => {}
            }
        }
    }
    starts.into_iter().filter_map(|start| {
        let path = text[start..].trim_start();
        let mut segments =
            path.split(|character: char| !character.is_alphanumeric() && character != '_');
        segments.next().filter(|name| !name.is_empty())
    })
}
