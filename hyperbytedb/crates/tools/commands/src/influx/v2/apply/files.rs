//! Finds and reads the templates that the flags of `apply` name.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};

use dashboards::Template;
use plumbing::files::walk_error;
use walkdir::WalkDir;

use super::remote;
use crate::go_flags::FlagError;
use crate::influx::v2::Result;
use crate::influx::v2::call::Call;

/// The files that count in a directory. Jsonnet cannot be read, but must not be left out silently.
const EXTENSIONS: [&str; 4] = ["yml", "yaml", "json", "jsonnet"];

/// The templates of a command line.
pub(super) struct TemplateFiles {
    /// For each template, how messages name its file.
    pub names: Vec<String>,
    pub templates: Vec<Template>,
    /// The values of `--env-ref`.
    pub given_references: BTreeMap<String, String>,
}

impl TemplateFiles {
    fn add(&mut self, name: String, text: io::Result<String>) -> Result {
        let text = text.map_err(|error| format!("{name}: {error}"))?;
        let template = Template::parse(&text, &self.given_references)
            .map_err(|cause| format!("cannot apply {name}: {cause}"))?;

        self.names.push(name);
        self.templates.push(template);
        Ok(())
    }

    fn fetch(&mut self, url: &str) -> Result {
        let (name, text) = remote::fetch(url)?;
        self.add(name, Ok(text))
    }
}

pub(super) fn read_templates(call: &Call<'_>) -> Result<TemplateFiles> {
    let mut files = TemplateFiles {
        names: Vec::new(),
        templates: Vec::new(),
        given_references: parse_references(call.flags.all("env-ref"))?,
    };

    let arguments = call.flags.all("file");
    let urls = call.flags.all("template-url");
    if arguments.is_empty() && urls.is_empty() {
        if io::stdin().is_terminal() {
            return Err("name a template with --file".into());
        }
        files.add(
            "standard input".to_string(),
            io::read_to_string(io::stdin()),
        )?;
    }

    for argument in arguments {
        if remote::is_url(argument) {
            files.fetch(argument)?;
            continue;
        }
        for path in find_files(argument, call.is_on("recurse"))? {
            files.add(path.display().to_string(), fs::read_to_string(&path))?;
        }
    }
    for url in urls {
        files.fetch(url)?;
    }
    Ok(files)
}

fn parse_references(arguments: &[String]) -> Result<BTreeMap<String, String>> {
    let parse = |argument: &String| {
        let (key, value) = argument
            .split_once('=')
            .filter(|(_, value)| !value.is_empty())
            .ok_or(FlagError::InvalidValue("env-ref", "KEY=VALUE"))?;
        Ok((key.to_string(), value.to_string()))
    };
    arguments.iter().map(parse).collect()
}

/// The files that one `--file` stands for.
fn find_files(argument: &str, recurses: bool) -> Result<Vec<PathBuf>> {
    let path = Path::new(argument);
    if !path.is_dir() {
        return Ok(vec![path.to_path_buf()]);
    }

    let mut files =
        list_directory(path, recurses).map_err(|error| format!("{argument}: {error}"))?;
    if files.is_empty() {
        let advice = if recurses {
            ""
        } else {
            "; --recurse also reads the directories in it"
        };
        return Err(
            format!("{argument} has no file that ends in .yml, .yaml or .json{advice}").into(),
        );
    }

    files.sort();
    Ok(files)
}

/// A link to a directory is not followed, since it may form a circle.
fn list_directory(directory: &Path, recurses: bool) -> io::Result<Vec<PathBuf>> {
    let entries = WalkDir::new(directory)
        .max_depth(if recurses { usize::MAX } else { 1 })
        .into_iter()
        // A repository has `.github`, and a volume of Kubernetes has a second copy of each file in `..data`.
        .filter_entry(|entry| entry.depth() == 0 || !entry.is_hidden());

    let mut files = Vec::new();
    for entry in entries {
        let path = entry.map_err(walk_error)?.into_path();
        let extension = path.extension().unwrap_or_default();
        if !path.is_dir()
            && EXTENSIONS
                .iter()
                .any(|known| extension.eq_ignore_ascii_case(known))
        {
            files.push(path);
        }
    }
    Ok(files)
}
