//! What a correction or its undo does to the measurements, as far as its statement and its extent tell. Does no I/O.
//!
//! An undo, and a correction that is resumed, have no other knowledge than this, because they plan nothing.

use std::collections::BTreeSet;

use correction_protocol::{DatabaseDescription, PolicyDescription, TableDescription};
use influxql::ast::{DataType, Source};
use influxql::{Assignment, CorrectionStatement};

use crate::plan::Extent;
use crate::point::FieldName;
use crate::statement::{SourcePattern, assigns_time, is_measurement_key};

pub struct Effects<'a> {
    pub database: &'a str,
    /// As it was before the command has changed anything.
    pub description: &'a DatabaseDescription,
    pub statement: &'a CorrectionStatement,
    pub extent: &'a Extent,
    /// Whether any value is removed, which includes the sources of moves.
    pub removes: bool,
    pub is_undo: bool,
}

impl Effects<'_> {
    pub fn policy(&self, name: &str) -> Option<&PolicyDescription> {
        self.description.policies.iter().find(|it| it.name == name)
    }

    pub fn table(&self, policy: &str, measurement: &str) -> Option<&TableDescription> {
        let tables = &self.policy(policy)?.tables;
        tables.iter().find(|it| it.measurement == measurement)
    }

    /// Returns true if the statement selects points in this table of its database.
    pub fn covers(&self, policy: &str, measurement: &str) -> bool {
        let matches = |source: &Source| match source {
            Source::Measurement(name) => {
                SourcePattern::new(name).is_ok_and(|pattern| pattern.matches(policy, measurement))
            }
            Source::Subquery(_) => false,
        };
        self.statement.sources.is_empty() || self.statement.sources.iter().any(matches)
    }

    /// Returns true if a key of the statement means a tag in a table. The correction may have removed that tag by now, so
    /// every key counts that is no field.
    pub fn is_tag(
        &self,
        policy: &str,
        measurement: &str,
        key: &str,
        cast: Option<DataType>,
    ) -> bool {
        if cast.is_some() {
            return cast == Some(DataType::Tag);
        }

        let is_present_field = self
            .table(policy, measurement)
            .is_some_and(|table| table.fields.iter().any(|field| field.name == key));
        let is_changed_field = self
            .extent
            .tables
            .get(policy)
            .and_then(|tables| tables.get(measurement))
            .is_some_and(|table| table.fields.contains(key));
        !is_present_field && !is_changed_field && !is_measurement_key(key, cast)
    }

    /// The statement's assignments to the tags of a table.
    pub fn tag_assignments(&self, policy: &str, measurement: &str) -> Vec<&Assignment> {
        let assignments = &self.statement.assignments;
        let is_tag = |assignment: &&Assignment| {
            let Assignment { name, cast, .. } = assignment;
            // No key is assigned twice, so in `SET room::field = room, room = NULL`, the last one is the tag.
            let has_field_beside = cast.is_none()
                && assignments
                    .iter()
                    .any(|other| other.name == *name && other.cast == Some(DataType::AnyField));
            has_field_beside || self.is_tag(policy, measurement, name, *cast)
        };
        assignments
            .iter()
            .filter(|one| !assigns_time(one))
            .filter(is_tag)
            .collect()
    }

    pub fn moves_in_time(&self) -> bool {
        self.statement.assignments.iter().any(assigns_time)
    }

    /// The fields that lose values by an assignment, and so may have none left. It leaves out the hidden tags.
    pub fn cleared_fields(&self) -> Vec<FieldName<'_>> {
        let hidden = self.hidden_tags();
        let is_cleared = |name: &&String| {
            let clears =
                |one: &Assignment| one.name == **name && one.value.is_some() == self.is_undo;
            self.removes
                && !hidden.contains(name.as_str())
                && self.statement.assignments.iter().any(clears)
        };

        let mut fields = Vec::new();
        for (policy, tables) in &self.extent.tables {
            for (measurement, table) in tables {
                fields.extend(
                    table
                        .fields
                        .iter()
                        .filter(is_cleared)
                        .map(|name| FieldName {
                            policy,
                            measurement,
                            name,
                        }),
                );
            }
        }
        fields
    }

    /// The tags beside which a field of the same name loses values. A query prefers that field even if it has none left.
    pub fn hidden_tags(&self) -> BTreeSet<&str> {
        let mut hidden = BTreeSet::new();
        if !self.removes {
            return hidden;
        }

        for (policy, tables) in &self.extent.tables {
            for measurement in tables.keys() {
                let assigned_tags = self.tag_assignments(policy, measurement);
                let table = self.table(policy, measurement);
                let is_also_tag = |name: &String| {
                    assigned_tags.iter().any(|tag| tag.name == *name)
                        || table.is_some_and(|table| table.tag_keys.contains(name))
                };

                let emptied_fields = self
                    .statement
                    .assignments
                    .iter()
                    .filter(|assignment| !assigned_tags.contains(assignment))
                    .filter(|assignment| assignment.value.is_some() == self.is_undo)
                    .filter(|assignment| is_also_tag(&assignment.name));
                hidden.extend(emptied_fields.map(|assignment| assignment.name.as_str()));
            }
        }
        hidden
    }
}
