//! Picks values for the placeholders in client probes: a measurement with points, a tag and a numeric field.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use influxql::quote_ident;

use super::{Examination, ExamineError, Side};
use crate::probe::Placeholders;

/// The maximum number of measurements to try.
const MAX_CANDIDATES: usize = 20;
/// The maximum number of tag values to fetch.
const MAX_TAG_VALUES: usize = 500;
/// The tag key to use for a measurement without tags, such as those of ioBroker.
const FALLBACK_TAG: &str = "host";
const HOUR_MS: i64 = 3_600_000;

impl Examination<'_> {
    /// Picks the placeholder names from the schema, and finds a one-hour range that contains points.
    pub(super) fn find_placeholders(&mut self) -> Result<Option<Placeholders>, ExamineError> {
        let side = self.servers.reference_side();
        for placeholders in self.placeholder_candidates() {
            let database = placeholders.db.clone();
            let measurement = quote_ident(&placeholders.measurement);
            let field = quote_ident(&placeholders.field);
            let time_filter = format!("WHERE time <= {}", self.cutoff);
            let last_rows = self.query_rows(
                side,
                &database,
                &format!("SELECT last({field}) FROM {measurement} {time_filter}"),
            )?;
            let Some(time) = last_rows
                .ok()
                .and_then(|rows| rows.first()?.cell("time").as_i64())
            else {
                continue;
            };
            let (tag, value) = self.pick_tag(side, &placeholders)?;
            let end = time / 1_000_000 + 1;
            return Ok(Some(Placeholders {
                tag,
                value,
                range: (end - HOUR_MS, end),
                ..placeholders
            }));
        }
        Ok(None)
    }

    /// Picks the tag key with the most values, and one of its values, so that grouping and filtering affect the result.
    fn pick_tag(
        &mut self,
        side: Side,
        placeholders: &Placeholders,
    ) -> Result<(String, String), ExamineError> {
        let measurement = quote_ident(&placeholders.measurement);
        let statement =
            format!("SHOW TAG VALUES FROM {measurement} WITH KEY =~ /./ LIMIT {MAX_TAG_VALUES}");
        let rows = self
            .query_rows(side, &placeholders.db, &statement)?
            .unwrap_or_default();
        let mut tags: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for row in &rows {
            tags.entry(row.text("key"))
                .or_default()
                .push(row.text("value"));
        }
        let largest = tags.iter().max_by_key(|(_, values)| values.len());
        let tag_and_value = largest
            .and_then(|(tag, values)| Some(((*tag).to_string(), (*values.first()?).to_string())));
        Ok(tag_and_value.unwrap_or_else(|| (placeholders.tag.clone(), String::new())))
    }

    /// Returns the measurements that have a numeric field. Those with tags come first, then those with more columns.
    fn placeholder_candidates(&self) -> Vec<Placeholders> {
        let mut candidates = Vec::new();
        for (db, database) in &self.schema.databases {
            // Clients seldom name a policy.
            for policy in database.policies.iter().filter(|policy| policy.is_default) {
                for (name, fields) in &policy.fields {
                    let is_number =
                        |field_type: &str| field_type == "float" || field_type == "integer";
                    let field = fields.iter().find(|(_, field_type)| is_number(field_type));
                    let tags = database.tags.get(name).map_or(&[][..], Vec::as_slice);
                    if let Some((field, _)) = field {
                        let placeholders = Placeholders {
                            db: db.clone(),
                            policy: policy.name.clone(),
                            measurement: name.clone(),
                            field: field.clone(),
                            tag: tags
                                .first()
                                .map_or(FALLBACK_TAG, String::as_str)
                                .to_string(),
                            ..Placeholders::default()
                        };
                        candidates
                            .push(((!tags.is_empty(), fields.len() + tags.len()), placeholders));
                    }
                }
            }
        }
        candidates.sort_by_key(|(rank, _)| Reverse(*rank));
        candidates
            .into_iter()
            .take(MAX_CANDIDATES)
            .map(|(_, placeholders)| placeholders)
            .collect()
    }
}
