//! Regular expressions in RE2's syntax.
//!
//! `re2_syntax` translates them, as for InfluxQL, so a pattern means the same here and in a filter that the node's
//! reader runs.

use std::sync::OnceLock;

use foldhash::HashMap;
use regex::{Regex, RegexBuilder};
use regex_syntax::hir::{Hir, HirKind};

use crate::error::{Error, Result};

/// The sizes in bytes with which compiling is tried, and the steps that each attempt costs.
const ATTEMPTS: [(usize, usize); 3] = [(16 << 10, 500), (256 << 10, 10_000), (8 << 20, 250_000)];
/// The lazy automaton grows with the texts that it sees, so it needs a limit of its own.
const MAX_AUTOMATON_BYTES: usize = 256 << 10;

/// A search keeps the positions of all groups for each state, so the product of groups and size is limited.
const MAX_GROUPS_TIMES_BYTES: usize = 128 << 20;

/// The steps charged for each Unicode class; see [`class_steps`].
const UNICODE_CLASS_STEPS: usize = 1000;
/// The steps charged for each wide class that ignores case.
const FOLDED_CLASS_STEPS: usize = 20_000;

/// A regular expression.
#[derive(Debug)]
pub struct Pattern {
    source: Box<str>,
    matcher: Matcher,
}

#[derive(Debug)]
enum Matcher {
    Compiled(CompiledPattern),
    /// The sorted texts of a pattern that only lists some. It is compiled only for a function that needs its groups.
    List(Vec<String>, OnceLock<CompiledPattern>),
}

/// How a [`Pattern`] decides whether a text matches.
#[derive(Debug, Clone, Copy)]
pub enum PatternForm<'a> {
    Regex(&'a Regex),
    /// The texts that match, sorted.
    List(&'a [String]),
}

/// A regular expression that can find its matches within a text.
#[derive(Debug)]
pub(crate) struct CompiledPattern {
    regex: Regex,
    group_numbers: HashMap<String, usize>,
    /// The positions in the pattern that a search may have to try for each byte.
    expanded_size: usize,
}

impl PartialEq for Pattern {
    fn eq(&self, other: &Self) -> bool {
        self.source == other.source
    }
}

impl Pattern {
    /// `charge` gets the steps of each stage of the work beforehand, and can stop it.
    pub(crate) fn compile(
        source: &str,
        mut charge: impl FnMut(usize) -> Result<()>,
    ) -> Result<Self> {
        charge(source.len())?;
        let matcher = match re2_syntax::listed_texts(source) {
            Some(texts) => Matcher::List(texts, OnceLock::new()),
            None => Matcher::Compiled(CompiledPattern::new(source, charge)?),
        };

        Ok(Self {
            source: source.into(),
            matcher,
        })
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

    /// What storage needs in order to find the texts that match.
    #[must_use]
    pub fn form(&self) -> PatternForm<'_> {
        match &self.matcher {
            Matcher::Compiled(compiled) => PatternForm::Regex(&compiled.regex),
            Matcher::List(texts, _) => PatternForm::List(texts),
        }
    }

    #[must_use]
    pub fn is_match(&self, text: &str) -> bool {
        match &self.matcher {
            Matcher::Compiled(compiled) => compiled.regex.is_match(text),
            Matcher::List(texts, _) => texts
                .binary_search_by(|listed| listed.as_str().cmp(text))
                .is_ok(),
        }
    }

    /// What [`Pattern::is_match`] costs at worst for so many bytes.
    pub(crate) fn match_steps(&self, bytes: usize) -> usize {
        match &self.matcher {
            Matcher::Compiled(compiled) => compiled.search_steps(bytes),
            Matcher::List(..) => bytes / 64,
        }
    }

    /// The form that finds matches. `charge` is as in [`Pattern::compile`].
    pub(crate) fn compiled(
        &self,
        charge: impl FnMut(usize) -> Result<()>,
    ) -> Result<&CompiledPattern> {
        let cell = match &self.matcher {
            Matcher::Compiled(compiled) => return Ok(compiled),
            Matcher::List(_, cell) => cell,
        };
        if let Some(compiled) = cell.get() {
            return Ok(compiled);
        }

        let compiled = CompiledPattern::new(&self.source, charge)?;
        Ok(cell.get_or_init(|| compiled))
    }
}

impl CompiledPattern {
    /// Compiles a pattern under growing size limits, so that a small one costs few steps.
    fn new(source: &str, mut charge: impl FnMut(usize) -> Result<()>) -> Result<Self> {
        let translated = re2_syntax::translate_regex_for_search(source)
            .map_err(|error| Error::script(error.to_string()))?;
        charge(class_steps(&translated.pattern))?;

        let groups = translated.group_names.len();
        // Of groups with the same name, the first counts.
        let group_numbers = translated
            .group_names
            .into_iter()
            .enumerate()
            .rev()
            .map(|(index, name)| (name, index + 1))
            .collect();

        for (size_bytes, steps) in ATTEMPTS {
            if groups.saturating_mul(size_bytes) > MAX_GROUPS_TIMES_BYTES {
                break;
            }
            charge(steps)?;
            let mut builder = RegexBuilder::new(&translated.pattern);
            match builder
                .size_limit(size_bytes)
                .dfa_size_limit(MAX_AUTOMATON_BYTES.max(size_bytes))
                .build()
            {
                Ok(regex) => {
                    let tree = regex_syntax::parse(&translated.pattern)
                        .map_err(|error| invalid(&error.to_string()))?;
                    return Ok(Self {
                        regex,
                        group_numbers,
                        expanded_size: expanded_size(&tree).saturating_mul(1 + groups / 16),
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

        Err(Error::limit(
            "the regular expression is too large, or has too many groups for its size",
        ))
    }

    /// What a search of so many bytes costs at worst. It cannot be interrupted, so it is charged beforehand.
    pub(crate) fn search_steps(&self, bytes: usize) -> usize {
        bytes.saturating_mul(self.expanded_size.saturating_add(4)) / 256
    }

    pub(crate) fn group_number(&self, name: &str) -> Option<usize> {
        self.group_numbers.get(name).copied()
    }

    pub(crate) fn regex(&self) -> &Regex {
        &self.regex
    }
}

/// What the classes of a translated pattern cost before any size limit applies. Ignoring case visits every character
/// of a class, which takes milliseconds for a wide one. The translation puts that flag around each class.
fn class_steps(pattern: &str) -> usize {
    let folded = pattern
        .split("(?i:[")
        .skip(1)
        .filter_map(|rest| rest.split("])").next());
    let is_wide = |class: &&str| {
        [r"\p", r"\x{", "[^"]
            .iter()
            .any(|mark| class.contains(mark))
            || class.contains(|letter| letter > '\u{fff}')
    };
    let wide: usize = folded
        .filter(is_wide)
        .map(|class| 1 + class.matches('[').count())
        .sum();
    pattern.matches(r"\p").count() * UNICODE_CLASS_STEPS + wide * FOLDED_CLASS_STEPS
}

/// The size of a pattern with its repetitions written out.
fn expanded_size(tree: &Hir) -> usize {
    crate::with_stack(|| match tree.kind() {
        HirKind::Empty | HirKind::Class(_) | HirKind::Look(_) => 1,
        HirKind::Literal(literal) => literal.0.len(),
        HirKind::Capture(group) => expanded_size(&group.sub).saturating_add(1),
        HirKind::Repetition(repeated) => expanded_size(&repeated.sub)
            .saturating_mul(repeated.max.unwrap_or(repeated.min).max(1) as usize),
        HirKind::Concat(parts) | HirKind::Alternation(parts) => parts
            .iter()
            .map(expanded_size)
            .fold(0, usize::saturating_add),
    })
}

fn invalid(reason: &str) -> Error {
    Error::script(format!("invalid regular expression: {reason}"))
}
