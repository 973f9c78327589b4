//! The least and the greatest of the numbers that a correction changes. They show a factor that goes the wrong way.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::rc::Rc;

use correction_protocol::Content;

use super::edit::PointEdit;
use crate::point::Fields;
use crate::statement::compare_numbers;

pub struct NumberRange {
    pub least: Content,
    pub greatest: Content,
}

/// The changed numbers of one field. A side is `None` if the field has no numbers there.
#[derive(Default)]
pub struct FieldRanges {
    pub before: Option<NumberRange>,
    pub after: Option<NumberRange>,
    /// Whether the statement reads the field.
    pub is_read: bool,
}

/// By the measurement of the selected points, and by field.
#[derive(Default)]
pub struct Ranges(BTreeMap<String, BTreeMap<Rc<str>, FieldRanges>>);

impl Ranges {
    /// Adds a selected point, whose fields become `result`.
    pub fn add(&mut self, edit: &PointEdit, result: &Fields) {
        let measurement = &edit.series.measurement;
        let fields = match self.0.get_mut(measurement) {
            Some(fields) => fields,
            None => self.0.entry(measurement.clone()).or_default(),
        };

        for (name, content) in changed_numbers(&edit.before, result) {
            let field = fields.entry(name.clone()).or_default();
            field.is_read |= edit.guarded.contains(name);
            widen(&mut field.before, content);
        }
        for (name, content) in changed_numbers(result, &edit.before) {
            widen(&mut fields.entry(name.clone()).or_default().after, content);
        }
    }

    /// Each field with its measurement and its name.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str, &FieldRanges)> {
        self.0.iter().flat_map(|(measurement, fields)| {
            fields
                .iter()
                .map(move |(name, ranges)| (measurement.as_str(), &**name, ranges))
        })
    }
}

/// The numbers of `fields` that `other` lacks, or has with another content.
fn changed_numbers<'a>(
    fields: &'a Fields,
    other: &'a Fields,
) -> impl Iterator<Item = (&'a Rc<str>, &'a Content)> {
    fields.iter().filter(|(name, content)| {
        !matches!(content, Content::String(_) | Content::Boolean(_))
            && other.get(*name) != Some(*content)
    })
}

fn widen(range: &mut Option<NumberRange>, number: &Content) {
    let range = range.get_or_insert_with(|| NumberRange {
        least: number.clone(),
        greatest: number.clone(),
    });

    if compare_numbers(number, &range.least) == Some(Ordering::Less) {
        range.least = number.clone();
    }
    if compare_numbers(number, &range.greatest) == Some(Ordering::Greater) {
        range.greatest = number.clone();
    }
}
