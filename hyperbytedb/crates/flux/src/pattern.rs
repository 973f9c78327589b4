//! Regular expressions in RE2's syntax.
//!
//! InfluxQL's translation reads them, so a pattern means the same here and in a filter that the node's reader runs.

use foldhash::HashMap;
use regex::{Regex, RegexBuilder};

use crate::error::{Error, Result};

/// The sizes in bytes with which compiling is tried, and the steps that each attempt costs.
const ATTEMPTS: [(usize, usize); 3] = [(16 << 10, 500), (256 << 10, 10_000), (8 << 20, 250_000)];
/// The lazy automaton grows with the texts that it sees, so it needs a limit of its own.
const MAX_AUTOMATON_BYTES: usize = 256 << 10;

/// A compiled regular expression.
#[derive(Debug)]
pub struct Pattern {
    source: Box<str>,
    regex: Regex,
    group_numbers: HashMap<String, usize>,
}

impl PartialEq for Pattern {
    fn eq(&self, other: &Self) -> bool {
        self.source == other.source
    }
}

impl Pattern {
    /// Compiles a pattern. `charge` is told the steps of each attempt beforehand.
    pub(crate) fn compile(
        source: &str,
        mut charge: impl FnMut(usize) -> Result<()>,
    ) -> Result<Self> {
        charge(source.len())?;
        let translated = influxql::translate_regex_for_search(source)
            .map_err(|error| Error::script(error.to_string()))?;
        // Of groups with the same name, the first counts.
        let group_numbers = translated
            .group_names
            .into_iter()
            .enumerate()
            .rev()
            .map(|(index, name)| (name, index + 1))
            .collect();
        for (size_bytes, steps) in ATTEMPTS {
            charge(steps)?;
            let mut builder = RegexBuilder::new(&translated.pattern);
            match builder
                .size_limit(size_bytes)
                .dfa_size_limit(MAX_AUTOMATON_BYTES.max(size_bytes))
                .build()
            {
                Ok(regex) => {
                    return Ok(Self {
                        source: source.into(),
                        regex,
                        group_numbers,
                    });
                }
                Err(regex::Error::CompiledTooBig(_)) => {}
                Err(error) => {
                    let error = error.to_string();
                    return Err(invalid(
                        error
                            .lines()
                            .last()
                            .unwrap_or_default()
                            .trim_start_matches("error: "),
                    ));
                }
            }
        }
        Err(Error::limit("the regular expression is too large"))
    }

    /// InfluxDB accepts a literal only if Rust's parser does too.
    pub(crate) fn check_literal(source: &str) -> Result<()> {
        let parsed = regex_syntax::ast::parse::Parser::new().parse(source);
        parsed
            .map(drop)
            .map_err(|error| invalid(&error.kind().to_string()))
    }

    /// The pattern as the script wrote it.
    #[must_use]
    pub fn source(&self) -> &str {
        &self.source
    }

    pub(crate) fn group_number(&self, name: &str) -> Option<usize> {
        self.group_numbers.get(name).copied()
    }

    #[must_use]
    pub fn regex(&self) -> &Regex {
        &self.regex
    }
}

fn invalid(reason: &str) -> Error {
    Error::script(format!("invalid regular expression: {reason}"))
}
