//! Reads the system's time zone rules.
//!
//! All files are read at once, so that a later update of the system cannot leave a process with a mix of two versions.

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::{env, fmt};

use jiff::tz::TimeZone;

const DEFAULT_DIRECTORY: &str = "/usr/share/zoneinfo";
/// The source of the files beside it. It lists only real zones, unlike the directory, which also has `localtime`.
const INDEX_FILE: &str = "tzdata.zi";

pub(crate) struct SystemRules {
    directory: PathBuf,
    version: String,
    /// The name of each zone, with the content of a valid TZif file.
    pub files: Vec<(String, Vec<u8>)>,
    /// The number of listed zones whose file is missing or corrupt.
    unreadable_zones: usize,
}

impl SystemRules {
    /// Returns `None` unless the system has rules that are known to be newer than the bundled ones.
    pub fn read_if_newer(bundled_version: &str) -> Option<Self> {
        let directory = env::var_os("TZDIR")
            .filter(|directory| !directory.is_empty())
            .map_or_else(|| PathBuf::from(DEFAULT_DIRECTORY), PathBuf::from);
        let index = File::open(directory.join(INDEX_FILE)).ok()?;
        let mut lines = BufReader::new(index).lines();

        let first_line = lines.next()?.ok()?;
        let version = first_line.strip_prefix("# version ")?;
        if !is_newer(version, bundled_version) {
            return None;
        }

        let mut rules = Self {
            directory,
            version: version.to_string(),
            files: Vec::new(),
            unreadable_zones: 0,
        };
        for line in lines {
            if let Some((name, file_name)) = parse_zone_line(&line.ok()?) {
                rules.read_zone(name, file_name);
            }
        }
        Some(rules)
    }

    fn read_zone(&mut self, name: &str, file_name: &str) {
        match fs::read(self.directory.join(file_name)) {
            Ok(file) if TimeZone::tzif(name, &file).is_ok() => {
                self.files.push((name.to_string(), file));
            }
            _ => self.unreadable_zones += 1,
        }
    }
}

impl fmt::Display for SystemRules {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            formatter,
            "{}, from {}",
            self.version,
            self.directory.display()
        )?;
        if self.unreadable_zones > 0 {
            write!(
                formatter,
                "; built-in rules replace {} of its zones, which cannot be read",
                self.unreadable_zones
            )?;
        }
        Ok(())
    }
}

fn is_newer(version: &str, bundled_version: &str) -> bool {
    parse_version(version) > parse_version(bundled_version)
}

/// Splits `2026f` or `2026f-rearguard` into the year and the letters.
fn parse_version(version: &str) -> Option<(u16, &str)> {
    let (year, rest) = version.split_at_checked(4)?;
    let letters = rest.split(|ch: char| !ch.is_ascii_lowercase()).next()?;
    Some((year.parse().ok()?, letters))
}

/// The name that a line of the index defines, and the file with its rules. An alias gets the file of its target, since
/// Debian and Ubuntu ship those of names such as `US/Pacific` in another package.
fn parse_zone_line(line: &str) -> Option<(&str, &str)> {
    let mut words = line.split_ascii_whitespace();
    match (words.next()?, words.next()?, words.next()?) {
        ("Z", name, _) => Some((name, name)),
        ("L", target, alias) => Some((alias, target)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_is_newer_only_with_a_later_year_or_letter() {
        for version in ["2026g", "2026za", "2027a", "2027a-rearguard"] {
            assert!(is_newer(version, "2026f"), "{version}");
        }
        for version in ["2026f", "2026f-dirty", "2026e", "2025z", "unknown", ""] {
            assert!(!is_newer(version, "2026f"), "{version}");
        }
    }
}
