//! Turns a dotted name into a measurement, tags and a field.
//!
//! A template is compiled into the positions that make up each of these, with the tags already in the order of their
//! keys. Applying it only copies parts of the name into buffers that are reused. It needs no cache, so the number of
//! distinct names affects neither speed nor memory.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use memchr::memchr_iter;

use super::entry::{Tags, TemplateEntry, TemplateError, parse_tags};
use super::filter::FilterTree;

const DEFAULT_SEPARATOR: &str = ".";
const DEFAULT_FIELD: &str = "value";

/// The templates of one listener.
#[derive(Debug)]
pub(super) struct TemplateSet {
    separator: String,
    filters: FilterTree,
    templates: Vec<Template>,
    /// The template of names that match no filter.
    default: Template,
}

#[derive(Debug)]
struct Template {
    measurement: Positions,
    /// The position of `field`.
    field: Positions,
    /// The position of `field*`, which overrides `field` if the name is long enough.
    field_rest: Positions,
    tags: Vec<(String, TagRule)>,
}

/// Selects parts of a name.
#[derive(Debug, Default)]
struct Positions {
    single: Vec<usize>,
    /// This part and all that follow.
    rest: Option<usize>,
}

#[derive(Debug, Default)]
struct TagRule {
    /// The value from the template's entry. Parts of the name are joined to it.
    prefix: Option<String>,
    positions: Positions,
    /// The value from the listener's tags, used if there is neither a prefix nor a part.
    fallback: Option<String>,
}

/// The result of applying a template. Its buffers are reused for the next name.
#[derive(Debug, Clone, Default)]
pub(super) struct ResolvedName {
    pub(super) measurement: String,
    pub(super) field: String,
    /// Only the first `tag_count` are current.
    tags: Vec<(String, String)>,
    tag_count: usize,
    /// The byte ranges of the name's parts.
    parts: Vec<Range<usize>>,
}

impl ResolvedName {
    /// The tags, sorted by key.
    pub(super) fn tags(&self) -> &[(String, String)] {
        &self.tags[..self.tag_count]
    }
}

impl TemplateSet {
    pub(super) fn new(
        separator: &str,
        tags: &[String],
        entries: &[String],
    ) -> Result<Self, TemplateError> {
        let listener_tags = parse_tags(tags.iter().map(String::as_str))?;
        let separator = Some(separator).filter(|separator| !separator.is_empty());
        let mut set = Self {
            separator: separator.unwrap_or(DEFAULT_SEPARATOR).to_owned(),
            filters: FilterTree::new(),
            templates: Vec::new(),
            // No part becomes the measurement, so the whole name does.
            default: Template::new(&[], Tags::new(), &listener_tags),
        };
        let mut seen_filters = BTreeSet::new();
        for text in entries {
            let entry = TemplateEntry::parse(text)?;
            let template = Template::new(&entry.words, entry.tags, &listener_tags);
            match (entry.filter, seen_filters.insert(entry.filter)) {
                (Some(filter), true) => {
                    set.filters.insert(filter, set.templates.len());
                    set.templates.push(template);
                }
                (None, true) => set.default = template,
                (Some(filter), false) => {
                    return Err(TemplateError::DuplicateFilter(filter.to_owned()));
                }
                (None, false) => return Err(TemplateError::DuplicateDefault(text.clone())),
            }
        }
        Ok(set)
    }

    /// Applies the template that matches `name`, and overwrites `resolved` with the result.
    pub(super) fn resolve(&self, name: &str, resolved: &mut ResolvedName) {
        resolved.parts.clear();
        let mut start = 0;
        for end in memchr_iter(b'.', name.as_bytes()).chain([name.len()]) {
            resolved.parts.push(start..end);
            start = end + 1;
        }
        let parts = resolved.parts.iter().map(|range| &name[range.clone()]);
        let index = self.filters.find(parts);
        let template = index.map_or(&self.default, |index| &self.templates[index]);
        template.apply(name, &self.separator, resolved);
    }
}

impl Template {
    fn new(words: &[&str], entry_tags: Tags, listener_tags: &Tags) -> Self {
        let [mut measurement, mut field, mut field_rest]: [Positions; 3] = Default::default();
        let mut tags: BTreeMap<String, TagRule> = BTreeMap::new();
        for (position, word) in words.iter().enumerate() {
            match *word {
                "" => {}
                "measurement" => measurement.single.push(position),
                "measurement*" => measurement.rest = Some(position),
                "field" => field.single.push(position),
                "field*" => field_rest.rest = Some(position),
                key => {
                    let rule = tags.entry(key.to_owned()).or_default();
                    rule.positions.single.push(position);
                }
            }
        }
        for (key, value) in entry_tags {
            tags.entry(key).or_default().prefix = Some(value);
        }
        for (key, value) in listener_tags {
            tags.entry(key.clone()).or_default().fallback = Some(value.clone());
        }
        Self {
            measurement,
            field,
            field_rest,
            tags: tags.into_iter().collect(),
        }
    }

    fn apply(&self, name: &str, separator: &str, resolved: &mut ResolvedName) {
        let joiner = PartJoiner {
            name,
            parts: &resolved.parts,
            separator,
        };
        joiner.join(None, &self.measurement, &mut resolved.measurement);
        if resolved.measurement.is_empty() {
            resolved.measurement.push_str(name);
        }
        unescape_measurement(&mut resolved.measurement);

        if !joiner.join(None, &self.field_rest, &mut resolved.field) {
            joiner.join(None, &self.field, &mut resolved.field);
        }
        if resolved.field.is_empty() {
            resolved.field.push_str(DEFAULT_FIELD);
        }

        if resolved.tags.len() < self.tags.len() {
            resolved.tags.resize_with(self.tags.len(), Default::default);
        }
        resolved.tag_count = 0;
        for (rule_key, rule) in &self.tags {
            let (key, value) = &mut resolved.tags[resolved.tag_count];
            // An empty part gives no tag, but it still keeps the listener's tag from being used.
            if !joiner.join(rule.prefix.as_deref(), &rule.positions, value) {
                value.push_str(rule.fallback.as_deref().unwrap_or_default());
            }
            if !value.is_empty() {
                key.clone_from(rule_key);
                resolved.tag_count += 1;
            }
        }
    }
}

struct PartJoiner<'a> {
    name: &'a str,
    parts: &'a [Range<usize>],
    separator: &'a str,
}

impl PartJoiner<'_> {
    /// Overwrites `out` with the prefix and the selected parts. Returns false if there is neither.
    fn join(&self, prefix: Option<&str>, positions: &Positions, out: &mut String) -> bool {
        out.clear();
        out.push_str(prefix.unwrap_or_default());
        let mut has_part = prefix.is_some();
        let single = positions.single.iter();
        let single = single.filter_map(|position| self.parts.get(*position));
        let rest = positions.rest.and_then(|first| self.parts.get(first..));
        for range in single.chain(rest.unwrap_or_default()) {
            if has_part {
                out.push_str(self.separator);
            }
            out.push_str(&self.name[range.clone()]);
            has_part = true;
        }
        has_part
    }
}

/// InfluxDB reads line protocol's escapes in the measurement of a Graphite name, but not in its tags or field.
fn unescape_measurement(measurement: &mut String) {
    if measurement.contains('\\') {
        for (escaped, plain) in [("\\,", ","), ("\\ ", " "), ("\\=", "="), ("\\\"", "\"")] {
            *measurement = measurement.replace(escaped, plain);
        }
    }
}
