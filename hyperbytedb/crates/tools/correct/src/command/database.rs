//! The database that a command works on, and the checks that precede any change.

use std::collections::BTreeMap;

use chrono::Utc;
use client::connection::Connection;
use correction_protocol::DatabaseDescription;
use influxql::{CorrectionStatement, quote_ident};

use crate::batch::{Batch, Pass, Policy};
use crate::error::{CorrectError, FileError, Result};
use crate::journal::Journal;
use crate::node::Node;
use crate::passes::LivePolicy;
use crate::plan::{Extent, Summary, plan};
use crate::report::{self, print_lines};
use crate::statement::{OnConflict, advise_temporary_tag, bind, measurements_without_tag};

/// A database on a node that has answered.
pub struct Database {
    pub name: String,
    pub connection: Connection,
    pub node: Node,
    pub description: DatabaseDescription,
    /// Whether it is a copy of the database that a file belongs to, so that its policies have other ids.
    pub is_copy: bool,
}

impl Database {
    pub fn connect(connection: &Connection, name: &str) -> Result<Self> {
        connection.announce_node();

        let mut node = Node::new(connection, name)?;
        Ok(Self {
            name: name.to_string(),
            connection: connection.clone(),
            description: node.describe()?,
            node,
            is_copy: false,
        })
    }

    pub fn live_policies(&self, extent: &Extent) -> Vec<LivePolicy> {
        let find_live = |planned: &Policy| {
            let present = self.description.policies.iter().find(|present| {
                present.name == planned.name && (self.is_copy || present.id == planned.id)
            })?;
            Some(LivePolicy {
                planned: planned.clone(),
                present: Policy {
                    name: present.name.clone(),
                    id: present.id.clone(),
                },
            })
        };
        extent.policies.iter().filter_map(find_live).collect()
    }

    fn has_planned_measurement(&self, extent: &Extent) -> bool {
        self.description.policies.iter().any(|policy| {
            let planned = extent.tables.get(&policy.name);
            policy
                .tables
                .iter()
                .any(|table| planned.is_some_and(|tables| tables.contains_key(&table.measurement)))
        })
    }

    pub fn check_no_obstacle(&self) -> Result<()> {
        match &self.description.obstacle {
            Some(obstacle) => Err(CorrectError::Obstacle(obstacle.clone())),
            None => Ok(()),
        }
    }

    pub fn check_room(&self, summary: &Summary) -> Result<()> {
        if summary.tombstones.fits_into(self.description.spare) {
            Ok(())
        } else {
            Err(CorrectError::NoRoom)
        }
    }

    /// Refuses a file of another node, or of a database that has been dropped and created again.
    ///
    /// `restore --database` creates a database again too, and only the user knows that. `may_be_copy` says that the user
    /// has named the database for an undo.
    pub fn check_belongs(&mut self, journal: &Journal, may_be_copy: bool) -> Result<()> {
        let extent = &journal.extent;
        if extent.policies.is_empty() || !self.live_policies(extent).is_empty() {
            return Ok(());
        }
        if may_be_copy && self.has_planned_measurement(extent) {
            self.is_copy = true;
            return Ok(());
        }

        Err(journal.error(FileError::OtherDatabase {
            database: quote_ident(&self.name),
            url: self.connection.redacted_url(),
        }))
    }

    /// The node would refuse every step that names such a measurement.
    fn check_no_old_name(&self, extent: &Extent) -> Result<()> {
        for measurement in extent.tables.values().flat_map(BTreeMap::keys) {
            if let Some(new_name) = self.description.old_names.get(measurement) {
                return Err(CorrectError::OldName {
                    old: quote_ident(measurement),
                    new: quote_ident(new_name),
                });
            }
        }
        Ok(())
    }

    /// Plans the correction, and prints the preview.
    pub fn plan(
        &mut self,
        statement: &CorrectionStatement,
        on_conflict: Option<OnConflict>,
        on_batch: &mut dyn FnMut(&Batch) -> Result<()>,
    ) -> Result<Summary> {
        let now = Utc::now().timestamp_nanos_opt().unwrap_or(i64::MAX);
        let rules = bind(statement, &self.description, on_conflict, now)?;
        let summary = plan(&mut self.node, &rules, on_conflict, on_batch)
            .map_err(|error| advise_temporary_tag(error, statement, &self.description))?;
        self.check_no_old_name(&summary.extent)?;

        let mut passes = Vec::new();
        if summary.points > 0 {
            passes.push(Pass::Write);
        }
        if summary.tombstones.tombstones > 0 {
            passes.push(Pass::Remove);
        }
        print_lines(&report::preview(
            &summary,
            statement.assignments.is_empty(),
            on_conflict,
        ));
        let left_out = measurements_without_tag(statement, &self.description)?;
        print_lines(report::without_tag(&left_out).as_slice());
        print_lines(&report::consequences(
            &self.description,
            &summary.extent,
            &passes,
        ));
        Ok(summary)
    }
}
