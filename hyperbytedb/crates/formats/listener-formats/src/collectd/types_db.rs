//! collectd's `types.db`, which gives the values of each type their names and kinds.

use std::collections::HashMap;
use std::path::Path;
use std::{fs, io};

use super::datagram::Value;
use super::{MAX_NAME_BYTES, read_limited};

/// The data sources of each type.
#[derive(Debug, Default)]
pub(super) struct TypesDb(HashMap<String, Vec<DataSource>>);

/// The declaration of one value of a type.
#[derive(Debug)]
pub(super) struct DataSource {
    pub(super) name: String,
    pub(super) kind: SourceKind,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum SourceKind {
    Gauge,
    Derive,
    /// `COUNTER` or `ABSOLUTE`.
    Unsigned,
}

impl SourceKind {
    /// Casts a value to this kind and then to a float, as InfluxDB does: fractions are cut off and integers wrap.
    /// Returns `None` for a gauge that is not finite or lies outside the range of this kind.
    pub(super) fn cast(self, value: Value) -> Option<f64> {
        match (self, value) {
            (_, Value::Gauge(number)) if !number.is_finite() => None,
            (Self::Gauge, Value::Gauge(number)) => Some(number),
            (Self::Derive, Value::Gauge(number)) => {
                Some(i64::try_from(number as i128).ok()? as f64)
            }
            (Self::Unsigned, Value::Gauge(number)) => {
                Some(u64::try_from(number as i128).ok()? as f64)
            }
            (Self::Gauge | Self::Derive, Value::Derive(number)) => Some(number as f64),
            (Self::Unsigned, Value::Derive(number)) => Some(number.cast_unsigned() as f64),
            (Self::Gauge | Self::Unsigned, Value::Unsigned(number)) => Some(number as f64),
            (Self::Derive, Value::Unsigned(number)) => Some(number.cast_signed() as f64),
        }
    }
}

impl TypesDb {
    /// Reads a file, or all files below a directory in the order of their names. The last definition of a type wins.
    pub(super) fn load(path: &Path) -> io::Result<Self> {
        let mut types = Self::default();
        if path.is_dir() {
            types.add_directory(path)?;
        } else {
            types.add_file(path)?;
        }
        Ok(types)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn sources(&self, type_name: &str) -> Option<&[DataSource]> {
        self.0.get(type_name).map(Vec::as_slice)
    }

    /// Skips unreadable entries with a warning, because collectd's directory also holds unrelated files.
    fn add_directory(&mut self, directory: &Path) -> io::Result<()> {
        let mut entries = fs::read_dir(directory)?.collect::<io::Result<Vec<_>>>()?;
        entries.sort_by_key(fs::DirEntry::file_name);
        for entry in entries {
            let path = entry.path();
            let result = if entry.file_type()?.is_dir() {
                self.add_directory(&path)
            } else if path.is_dir() {
                // Links to directories may form a cycle, and InfluxDB does not follow them either.
                continue;
            } else {
                self.add_file(&path)
            };
            if let Err(error) = result {
                tracing::warn!("skipped {} in collectd.typesdb: {error}", path.display());
            }
        }
        Ok(())
    }

    fn add_file(&mut self, path: &Path) -> io::Result<()> {
        let invalid_lines = self.add_definitions(&read_limited(path)?);
        if let Some(first) = invalid_lines.first() {
            // The line is not shown: the directory may also hold the auth file.
            tracing::warn!(
                "skipped lines of {} that are not of the form `type name:KIND:min:max, …`: {} in all, starting with line {first}",
                path.display(),
                invalid_lines.len(),
            );
        }
        Ok(())
    }

    /// Returns the numbers of the lines that are invalid.
    pub(super) fn add_definitions(&mut self, content: &[u8]) -> Vec<usize> {
        let mut invalid_lines = Vec::new();
        for (line, number) in content.split(|&byte| byte == b'\n').zip(1..) {
            let line = line.trim_ascii();
            if line.is_empty() || line.starts_with(b"#") {
                continue;
            }
            match str::from_utf8(line).ok().and_then(parse_definition) {
                Some((name, sources)) => _ = self.0.insert(name.to_owned(), sources),
                None => invalid_lines.push(number),
            }
        }
        invalid_lines
    }
}

/// Parses `type name:KIND:min:max, name:KIND:min:max`.
fn parse_definition(line: &str) -> Option<(&str, Vec<DataSource>)> {
    let mut words = line.split_whitespace();
    let type_name = words.next()?;
    let sources: Vec<_> = words.map(parse_source).collect::<Option<_>>()?;
    (!sources.is_empty()).then_some((type_name, sources))
}

fn parse_source(word: &str) -> Option<DataSource> {
    let parts: Vec<&str> = word.strip_suffix(',').unwrap_or(word).split(':').collect();
    let [name, kind, min, max] = parts[..] else {
        return None;
    };
    let kind = match kind {
        "GAUGE" => SourceKind::Gauge,
        "DERIVE" => SourceKind::Derive,
        "COUNTER" | "ABSOLUTE" => SourceKind::Unsigned,
        _ => return None,
    };
    let is_limit = |text: &str| text == "U" || text.parse::<f64>().is_ok();
    let is_valid = (1..=MAX_NAME_BYTES).contains(&name.len()) && is_limit(min) && is_limit(max);
    is_valid.then(|| DataSource {
        name: name.to_owned(),
        kind,
    })
}
