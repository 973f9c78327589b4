//! Gives each value that is new in its field and shard group the type that the field has there.
//!
//! The node is asked about a shard group only if the field has another type than the value somewhere in its retention policy.

use std::collections::BTreeMap;
use std::rc::Rc;

use correction_protocol::{Content, GroupDescription, PolicyDescription};
use foldhash::HashMap;
use influxql::quote_ident;
use points::{FieldType, TimeSpan, adopted_type, shard_group};

use crate::error::{CorrectError, PointError, Result};
use crate::node::Node;
use crate::point::{Point, point_name, shorten};
use crate::statement::{Corrected, SeriesRule, convert_content};

/// The types of the fields in the shard groups of one retention policy.
pub struct GroupTypes<'a> {
    policy: &'a PolicyDescription,
    /// A connection of its own, because the other one may be reading points.
    node: Node,
    /// By measurement and shard group.
    groups: HashMap<String, BTreeMap<TimeSpan, Group>>,
}

#[derive(Default)]
struct Group {
    /// `None` until the node has been asked.
    stored: Option<GroupDescription>,
    /// The type of the first value that the correction writes to each field. It stands for the field's type if the group
    /// has no values of that field.
    planned: HashMap<Rc<str>, FieldType>,
}

impl<'a> GroupTypes<'a> {
    pub fn new(policy: &'a PolicyDescription, node: Node) -> Self {
        Self {
            policy,
            node,
            groups: HashMap::default(),
        }
    }

    /// Converts the values of what `rule` has made of `point`.
    ///
    /// # Errors
    /// When a value cannot be converted exactly, or the node fails.
    pub fn adopt(
        &mut self,
        rule: &SeriesRule<'_>,
        point: &Point,
        corrected: &mut Corrected,
    ) -> Result<()> {
        let measurement = &corrected.series.measurement;
        let stays_in_group = *measurement == rule.series.measurement
            && (corrected.time == point.time
                || self.group_at(corrected.time)?.contains(point.time));

        for (field, content) in &mut corrected.fields {
            let own = content.field_type();
            if stays_in_group && point.fields.get(field).map(Content::field_type) == Some(own) {
                continue;
            }

            let existing = self.existing_types(measurement, field, corrected.time, own)?;
            let point_error = |cause| CorrectError::Point {
                point: point_name(&self.policy.name, &rule.series, point.time),
                cause,
            };
            let adopted = adopted_type(own, content.number(), &existing).map_err(|field_type| {
                point_error(self.refusal(measurement, field, content, field_type))
            })?;
            if adopted != own {
                *content = convert_content(content, field, adopted).map_err(point_error)?;
            }
        }
        Ok(())
    }

    fn group_at(&self, time: i64) -> Result<TimeSpan> {
        let duration_ns = self.policy.shard_duration_ns;
        let duration_ns = duration_ns.ok_or_else(|| self.node.outdated_error())?;
        Ok(shard_group(time, duration_ns))
    }

    /// The types that a field has in the shard group of a time. If it has none, it has the type `own` from now on.
    fn existing_types(
        &mut self,
        measurement: &str,
        field: &Rc<str>,
        time: i64,
        own: FieldType,
    ) -> Result<Vec<FieldType>> {
        let span = self.group_at(time)?;
        if !self.groups.contains_key(measurement) {
            self.groups.insert(measurement.to_string(), BTreeMap::new());
        }
        let groups = self
            .groups
            .get_mut(measurement)
            .expect("it has just been added");
        let group = groups.entry(span).or_default();

        if group.stored.is_none()
            && group.planned.get(field) != Some(&own)
            && types_at_any_time(self.policy, measurement, field).any(|other| other != own)
        {
            group.stored = Some(
                self.node
                    .describe_group(&self.policy.name, measurement, time)?,
            );
        }

        let stored = group
            .stored
            .iter()
            .filter_map(|stored| stored.fields.get(&**field));
        let types: Vec<_> = stored
            .flatten()
            .filter_map(|name| FieldType::from_name(name))
            .collect();
        if types.is_empty() {
            Ok(vec![*group.planned.entry(field.clone()).or_insert(own)])
        } else {
            Ok(types)
        }
    }

    fn refusal(
        &self,
        measurement: &str,
        field: &str,
        content: &Content,
        field_type: FieldType,
    ) -> PointError {
        let is_fraction = content.field_type() == FieldType::Float
            && matches!(field_type, FieldType::Integer | FieldType::Unsigned);
        let is_new = types_at_any_time(self.policy, measurement, field)
            .next()
            .is_none();
        let remedy = if is_fraction && is_new {
            "first move the floats in a correction of their own".to_string()
        } else if is_fraction {
            format!(
                "first run `ALTER MEASUREMENT {} ON {} ALTER FIELD {} TYPE float`, after which that field refuses integers \
                 unless write.widen_integers is set",
                quote_ident(measurement),
                quote_ident(self.node.database()),
                quote_ident(field)
            )
        } else {
            "move the value to another field".to_string()
        };

        PointError::OtherTypeInGroup {
            value: shorten(&content.to_string()),
            field: format!("{} of {}", quote_ident(field), quote_ident(measurement)),
            field_type,
            remedy,
        }
    }
}

fn types_at_any_time(
    policy: &PolicyDescription,
    measurement: &str,
    field: &str,
) -> impl Iterator<Item = FieldType> {
    policy
        .tables
        .iter()
        .filter(move |table| table.measurement == measurement)
        .flat_map(|table| &table.fields)
        .filter(move |described| described.name == field)
        .flat_map(|described| &described.types)
        .filter_map(|name| FieldType::from_name(name))
}
