//! `hyperbytedb config convert`.

use std::fs::{self, File};
use std::io::Read;
use std::path::Path;
use std::process::ExitCode;

use client::output::{EXIT_PARTIAL, fail, print, warn};
use config::convert::{AUTH_VARIABLE, ConvertedConfig, convert};
use file_formats::TextReader;

pub fn run(file: &Path, out: Option<&Path>) -> ExitCode {
    match convert_file(file, out) {
        Err(error) => fail(&error),
        Ok(converted) => {
            for key in &converted.added {
                warn(key);
            }
            for key in &converted.ignored {
                warn(&format!("no effect here: {key}"));
            }
            for key in &converted.unsupported {
                warn(&format!("UNSUPPORTED: {key}"));
            }
            if converted.unsupported.is_empty() {
                ExitCode::SUCCESS
            } else {
                ExitCode::from(EXIT_PARTIAL)
            }
        }
    }
}

fn convert_file(
    file: &Path,
    out: Option<&Path>,
) -> Result<ConvertedConfig, Box<dyn std::error::Error>> {
    let with_path = |error: &dyn std::fmt::Display| format!("{}: {error}", file.display());
    let source: Box<dyn Read> = if file.as_os_str() == "-" {
        Box::new(std::io::stdin())
    } else {
        Box::new(File::open(file).map_err(|error| with_path(&error))?)
    };
    let mut text = Vec::new();
    // Editors on Windows add a byte-order mark, and some save the file as UTF-16.
    let read_result =
        TextReader::new(source, None).and_then(|mut source| source.read_to_end(&mut text));
    read_result.map_err(|error| with_path(&error))?;
    let text = String::from_utf8(text).map_err(|error| {
        let valid_prefix = &error.as_bytes()[..error.utf8_error().valid_up_to()];
        let line = valid_prefix.iter().filter(|byte| **byte == b'\n').count() + 1;
        with_path(&format!("line {line} is not UTF-8; save the file as UTF-8"))
    })?;
    let auth_variable = std::env::var(AUTH_VARIABLE).ok();
    let converted = convert(&text, auth_variable.as_deref()).map_err(|error| with_path(&error))?;
    let toml = converted.to_toml()?;
    match out {
        Some(out) => fs::write(out, toml).map_err(|error| format!("{}: {error}", out.display()))?,
        None => print(&toml),
    }
    Ok(converted)
}
