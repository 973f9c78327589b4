//! Reads and validates the entries of `templates` and `tags` in a listener's configuration.

use std::collections::BTreeMap;

use thiserror::Error;

/// Tag values by key.
pub(super) type Tags = BTreeMap<String, String>;

/// An invalid entry of `templates` or `tags`.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum TemplateError {
    #[error("the template {0:?} must have the form \"[filter] template [key=value,...]\"")]
    InvalidFormat(String),
    #[error("the template {0:?} needs a part named \"measurement\" or \"measurement*\"")]
    NoMeasurement(String),
    #[error("the template {0:?} has \"field\" twice; use \"field*\" to join several parts")]
    RepeatedField(String),
    #[error("the template {0:?} has both \"measurement*\" and \"field*\"; remove one star")]
    TwoWildcards(String),
    #[error("the filter {0:?} is invalid: each part between dots must be a name or a single \"*\"")]
    InvalidFilter(String),
    #[error("two templates have the filter {0:?}; remove one")]
    DuplicateFilter(String),
    #[error("the template {0:?} is the second without a filter; remove it or give it a filter")]
    DuplicateDefault(String),
    #[error("the tag {0:?} must have the form key=value")]
    InvalidTag(String),
}

/// An entry of `templates`: `[filter] template [key=value,…]`.
#[derive(Debug)]
pub(super) struct TemplateEntry<'a> {
    pub(super) filter: Option<&'a str>,
    /// The words of the template, up to the first that takes the rest of the name.
    pub(super) words: Vec<&'a str>,
    pub(super) tags: Tags,
}

impl<'a> TemplateEntry<'a> {
    pub(super) fn parse(entry: &'a str) -> Result<Self, TemplateError> {
        let invalid_format = || TemplateError::InvalidFormat(entry.to_owned());
        let (filter, template, tags) = match entry.split_whitespace().collect::<Vec<_>>()[..] {
            [template] if !template.contains('=') => (None, template, None),
            [template, tags] if tags.contains('=') => (None, template, Some(tags)),
            [filter, template] => (Some(filter), template, None),
            [filter, template, tags] if !template.contains('=') => {
                (Some(filter), template, Some(tags))
            }
            _ => return Err(invalid_format()),
        };
        let is_invalid = |part: &str| part.is_empty() || (part != "*" && part.contains('*'));
        if let Some(filter) = filter
            && filter.split('.').any(is_invalid)
        {
            return Err(TemplateError::InvalidFilter(filter.to_owned()));
        }
        Ok(Self {
            filter,
            words: parse_words(template)?,
            tags: parse_tags(tags.into_iter().flat_map(|tags| tags.split(',')))?,
        })
    }
}

fn parse_words(template: &str) -> Result<Vec<&str>, TemplateError> {
    let mut words: Vec<&str> = template.split('.').collect();
    if !words.contains(&"measurement") && !words.contains(&"measurement*") {
        return Err(TemplateError::NoMeasurement(template.to_owned()));
    }
    if words.contains(&"measurement*") && words.contains(&"field*") {
        return Err(TemplateError::TwoWildcards(template.to_owned()));
    }
    let takes_rest = |word: &&str| matches!(*word, "measurement*" | "field*");
    if let Some(last) = words.iter().position(takes_rest) {
        words.truncate(last + 1);
    }
    if words.iter().filter(|word| **word == "field").count() > 1 {
        return Err(TemplateError::RepeatedField(template.to_owned()));
    }
    Ok(words)
}

/// Reads `key=value` pairs. Of two with the same key, the last wins.
pub(super) fn parse_tags<'a>(pairs: impl Iterator<Item = &'a str>) -> Result<Tags, TemplateError> {
    let mut tags = Tags::new();
    for pair in pairs {
        let (key, value) = pair
            .split_once('=')
            .filter(|(key, value)| !key.is_empty() && !value.is_empty() && !value.contains('='))
            .ok_or_else(|| TemplateError::InvalidTag(pair.to_owned()))?;
        tags.insert(key.to_owned(), value.to_owned());
    }
    Ok(tags)
}
