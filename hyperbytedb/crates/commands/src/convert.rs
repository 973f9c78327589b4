//! `hyperbytedb config convert`.

use std::fs::{self, File};
use std::io::Read;
use std::path::Path;
use std::process::ExitCode;

use client::output::{PARTLY, fail, print, warn};
use config::convert::{Converted, convert};
use file_formats::Text;

#[must_use]
pub fn run(file: &Path, out: Option<&Path>) -> ExitCode {
    match write(file, out) {
        Err(error) => fail(&error),
        Ok(converted) => {
            for key in &converted.added {
                warn(key);
            }
            for key in &converted.idle {
                warn(&format!("no effect here: {key}"));
            }
            for key in &converted.unmatched {
                warn(&format!("NO MATCH: {key}"));
            }
            match converted.unmatched.is_empty() {
                true => ExitCode::SUCCESS,
                false => ExitCode::from(PARTLY),
            }
        }
    }
}

fn write(file: &Path, out: Option<&Path>) -> Result<Converted, Box<dyn std::error::Error>> {
    let named = |error: &dyn std::fmt::Display| format!("{}: {error}", file.display());
    let source: Box<dyn Read> = match file.as_os_str() == "-" {
        true => Box::new(std::io::stdin()),
        false => Box::new(File::open(file).map_err(|error| named(&error))?),
    };
    let mut text = Vec::new();
    // Editors on Windows add a byte-order mark, and some save the file as UTF-16.
    let read = Text::new(source, None).and_then(|mut source| source.read_to_end(&mut text));
    read.map_err(|error| named(&error))?;
    let text = String::from_utf8(text).map_err(|error| {
        let good = &error.as_bytes()[..error.utf8_error().valid_up_to()];
        let line = good.iter().filter(|byte| **byte == b'\n').count() + 1;
        named(&format!("line {line} is not UTF-8; save the file as UTF-8"))
    })?;
    let converted = convert(&text).map_err(|error| named(&error))?;
    match out {
        Some(out) => fs::write(out, converted.toml())
            .map_err(|error| format!("{}: {error}", out.display()))?,
        None => print(&converted.toml()),
    }
    Ok(converted)
}
