//! Picks values for the placeholders in client probes: a measurement with points, a tag and a numeric field.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use influxql::quote_ident;

use super::{Examination, ExamineError, Side};
use crate::probe::Names;

/// The maximum number of measurements to try.
const TRIES_MAX: usize = 20;
/// The maximum number of tag values to fetch.
const VALUES_MAX: usize = 500;
/// The tag key to use for a measurement without tags, such as those of ioBroker.
const ABSENT_TAG: &str = "host";
const HOUR_MS: i64 = 3_600_000;

impl Examination<'_> {
    /// Finds names in the schema, and an hour with points.
    pub(super) fn names(&mut self) -> Result<Option<Names>, ExamineError> {
        let side = self.sides.leading();
        for names in self.candidates() {
            let (database, measurement) = (names.db.clone(), quote_ident(&names.measurement));
            let field = quote_ident(&names.field);
            let until = format!("WHERE time <= {}", self.instant);
            let last = self.rows(
                side,
                &database,
                &format!("SELECT last({field}) FROM {measurement} {until}"),
            )?;
            let Some(time) = last
                .ok()
                .and_then(|rows| rows.first()?.cell("time").as_i64())
            else {
                continue;
            };
            let (tag, value) = self.tag(side, &names)?;
            let end = time / 1_000_000 + 1;
            return Ok(Some(Names {
                tag,
                value,
                range: (end - HOUR_MS, end),
                ..names
            }));
        }
        Ok(None)
    }

    /// The tag with the most values, and one of them, so that groups and filters have something to tell apart.
    fn tag(&mut self, side: Side, names: &Names) -> Result<(String, String), ExamineError> {
        let measurement = quote_ident(&names.measurement);
        let statement =
            format!("SHOW TAG VALUES FROM {measurement} WITH KEY =~ /./ LIMIT {VALUES_MAX}");
        let rows = self.rows(side, &names.db, &statement)?.unwrap_or_default();
        let mut tags: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for row in &rows {
            tags.entry(row.text("key"))
                .or_default()
                .push(row.text("value"));
        }
        let most = tags.iter().max_by_key(|(_, values)| values.len());
        let found = most
            .and_then(|(tag, values)| Some(((*tag).to_string(), (*values.first()?).to_string())));
        Ok(found.unwrap_or_else(|| (names.tag.clone(), String::new())))
    }

    /// Measurements with a numeric field: first those with tags, then by their number of columns.
    fn candidates(&self) -> Vec<Names> {
        let mut found = Vec::new();
        for (db, database) in &self.schema.databases {
            // Clients seldom name a policy.
            for policy in database.policies.iter().filter(|policy| policy.is_default) {
                for (name, fields) in &policy.fields {
                    let is_number = |kind: &str| kind == "float" || kind == "integer";
                    let field = fields.iter().find(|(_, kind)| is_number(kind));
                    let tags = database.tags.get(name).map_or(&[][..], Vec::as_slice);
                    if let Some((field, _)) = field {
                        let names = Names {
                            db: db.clone(),
                            policy: policy.name.clone(),
                            measurement: name.clone(),
                            field: field.clone(),
                            tag: tags.first().map_or(ABSENT_TAG, String::as_str).to_string(),
                            ..Names::default()
                        };
                        found.push(((!tags.is_empty(), fields.len() + tags.len()), names));
                    }
                }
            }
        }
        found.sort_by_key(|(rank, _)| Reverse(*rank));
        found
            .into_iter()
            .take(TRIES_MAX)
            .map(|(_, names)| names)
            .collect()
    }
}
