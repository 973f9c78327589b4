//! Plans the statements that follow each series from its last point before the range: those with `fill(hold, …)` or
//! `increase()`.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use influxql::ast::{DataType, Expr, SelectStatement};
use storage::FieldSelection;
use time_zones::Zone;

use super::{PlanSource, Planner, SelectPlan, SourceTable};
use crate::error::QueryError;
use crate::expression::TextPattern;
use crate::scan::{FieldType, TableName, TimeSpan};
use crate::window::{MAX_TIME, MIN_TIME};

/// A meter's change belongs to the time this long before its reading, so that a reading at midnight closes the day
/// before. One nanosecond would not do, because Grafana's "Yesterday" ends at 23:59:59.999.
pub const READING_DELAY_NS: i64 = 1_000_000;

/// The times before a range at which a point is recent enough to hold in it.
#[must_use]
pub fn times_holding_into(range: TimeSpan, limit_ns: i64) -> TimeSpan {
    let first = range.first.saturating_sub(limit_ns - 1).max(MIN_TIME);
    TimeSpan::new(first, range.first.saturating_sub(1))
}

/// All times before a range.
#[must_use]
pub fn times_before(range: TimeSpan) -> TimeSpan {
    TimeSpan::new(MIN_TIME, range.first.saturating_sub(1))
}

/// Extends a range by the later readings whose changes belong to it.
#[must_use]
pub fn with_closing_readings(range: TimeSpan) -> TimeSpan {
    let last = range.last.saturating_add(READING_DELAY_NS).min(MAX_TIME);
    TimeSpan::new(range.first, last)
}

impl SelectPlan {
    /// Returns true if the statement or one of its subqueries has `fill(hold, …)` or `increase()`.
    #[must_use]
    pub fn follows_series(&self) -> bool {
        let has_following_subquery = self.sources.iter().any(|source| match source {
            PlanSource::Table(_) => false,
            PlanSource::Subquery(inner) => inner.follows_series(),
        });
        self.hold_limit_ns.is_some() || self.has_increase() || has_following_subquery
    }

    fn has_increase(&self) -> bool {
        self.fields
            .iter()
            .any(|item| item.expr.any(|expr| increase_argument(expr).is_some()))
    }

    /// Makes the subqueries that follow series form their buckets in a zone, unless they name their own. A month of UTC
    /// would otherwise be counted in the month of the outer statement in which it begins. Ordinary subqueries keep
    /// InfluxDB's meaning.
    pub(super) fn pass_zone_to_following_subqueries(&mut self, zone: Zone) {
        for source in &mut self.sources {
            if let PlanSource::Subquery(inner) = source
                && inner.follows_series()
            {
                let inner_zone = *inner.timezone.get_or_insert(zone);
                inner.pass_zone_to_following_subqueries(inner_zone);
            }
        }
    }
}

/// The field, wildcard or pattern in a call of `increase()`.
pub(crate) fn increase_argument(expr: &Expr) -> Option<&Expr> {
    match expr {
        Expr::Call { name, args } if name == "increase" => args.first(),
        _ => None,
    }
}

/// The fields that a statement passes to `increase()`.
#[derive(Default)]
struct MeterFields<'a> {
    names: BTreeSet<&'a str>,
    patterns: Vec<TextPattern>,
    has_wildcard: bool,
}

impl<'a> MeterFields<'a> {
    fn of(statement: &'a SelectStatement) -> Result<Self, QueryError> {
        let mut arguments = Vec::new();
        for field in &statement.fields {
            field
                .expr
                .walk(&mut |expr| arguments.extend(increase_argument(expr)));
        }

        let mut meters = Self::default();
        for argument in arguments {
            match argument {
                Expr::VarRef { name, .. } => {
                    meters.names.insert(name);
                }
                Expr::Regex(pattern) => meters.patterns.push(TextPattern::new(pattern)?),
                _ => meters.has_wildcard = true,
            }
        }
        Ok(meters)
    }

    fn is_empty(&self) -> bool {
        self.names.is_empty() && self.patterns.is_empty() && !self.has_wildcard
    }

    fn contains(&self, name: &str) -> bool {
        self.has_wildcard
            || self.names.contains(name)
            || self.patterns.iter().any(|pattern| pattern.is_match(name))
    }
}

/// Adds the fields of other times to those of a range. A field keeps the type that it has in the range, so that an old
/// type cannot hide its points. Different kinds of numbers become floats, the only type to which readers convert.
fn merge_fields(fields: &mut BTreeMap<String, FieldType>, others: Vec<(String, FieldType)>) {
    let is_number = |field_type| !matches!(field_type, FieldType::String | FieldType::Boolean);
    for (name, other_type) in others {
        let field_type = fields.entry(name).or_insert(other_type);
        if *field_type != other_type && is_number(*field_type) && is_number(other_type) {
            *field_type = FieldType::Float;
        }
    }
}

impl Planner<'_> {
    /// Turns the sources of a following statement into the tables that it reads. Returns the tags of its bare subquery,
    /// if it has one.
    pub(super) fn prepare_followed_sources(
        &mut self,
        statement: &SelectStatement,
        feature: &str,
        selection: FieldSelection<'_>,
        sources: &mut Vec<PlanSource>,
    ) -> Result<Option<Vec<String>>, QueryError> {
        let kept = self.unwrap_bare_subquery(feature, sources)?;
        self.add_fields_outside_range(statement, selection, sources)?;

        if let Some(kept) = &kept {
            kept.restrict(sources);
        }
        Ok(kept.map(|kept| kept.tags))
    }

    /// Gives each table the fields and types of the points that a statement reads outside its range.
    fn add_fields_outside_range(
        &mut self,
        statement: &SelectStatement,
        selection: FieldSelection<'_>,
        sources: &mut [PlanSource],
    ) -> Result<(), QueryError> {
        let meters = MeterFields::of(statement)?;
        for source in sources {
            let PlanSource::Table(table) = source else {
                continue;
            };
            self.budget.check()?;

            let mut fields = BTreeMap::from_iter(std::mem::take(&mut table.info.fields));
            if let Some(limit_ns) = statement.fill.hold_limit_ns() {
                let time = times_holding_into(self.time, limit_ns);
                merge_fields(&mut fields, self.fields_in(&table.name, time, selection)?);
            }
            if !meters.is_empty() {
                self.add_meter_fields(&table.name, &meters, selection, &mut fields)?;
            }

            table.info.fields = fields.into_iter().collect();
            self.budget.add_table(table)?;
        }
        Ok(())
    }

    /// Adds the types of the readings around the range. A wildcard does not get the fields that have only earlier
    /// readings, since it would then list every field that has ever existed.
    fn add_meter_fields(
        &self,
        table: &TableName,
        meters: &MeterFields<'_>,
        selection: FieldSelection<'_>,
        fields: &mut BTreeMap<String, FieldType>,
    ) -> Result<(), QueryError> {
        let mut closing = self.fields_in(table, with_closing_readings(self.time), selection)?;
        closing.retain(|(name, _)| meters.contains(name));
        merge_fields(fields, closing);

        let names: BTreeSet<&str> = fields
            .keys()
            .map(String::as_str)
            .filter(|name| meters.contains(name))
            .chain(meters.names.iter().copied())
            .collect();
        let earlier = self.fields_in(
            table,
            times_before(self.time),
            FieldSelection::Named(&names),
        )?;
        merge_fields(fields, earlier);
        Ok(())
    }

    fn fields_in(
        &self,
        table: &TableName,
        time: TimeSpan,
        selection: FieldSelection<'_>,
    ) -> Result<Vec<(String, FieldType)>, QueryError> {
        if time.is_empty() {
            return Ok(Vec::new());
        }
        self.schema.fields_in(table, time, selection, self.context)
    }

    /// Finds [`SelectPlan::held_condition_fields`].
    ///
    /// # Errors
    /// If the statement has `increase()` and such a condition. `Quality = 'Good'` should bridge the readings that it
    /// skips, whereas `mode = 'water'` should not, and the two cannot be told apart.
    pub(super) fn held_condition_fields(
        &self,
        select: &SelectPlan,
    ) -> Result<Vec<(String, Option<DataType>)>, QueryError> {
        let mut tested_fields = references(&select.condition);
        tested_fields.retain(|(name, cast)| self.is_field(select, name, *cast));

        let read_fields = references(select.fields.iter().map(|item| &item.expr));
        let other_field = tested_fields
            .iter()
            .find(|(name, _)| read_fields.iter().any(|(other, _)| other != name));
        match other_field {
            None => Ok(Vec::new()),
            Some((name, _)) if select.has_increase() => Err(QueryError::Invalid(format!(
                "increase() allows a condition on the field {name:?} only if all functions read that field; remove the \
                 condition, or select the other fields in another statement"
            ))),
            Some(_) => Ok(tested_fields
                .iter()
                .map(|(name, cast)| ((*name).to_owned(), *cast))
                .collect()),
        }
    }

    /// Returns true if a name in a condition is a field. One without values in the range has no type, and would pass
    /// for a missing tag. It counts too, so that the meaning of a condition does not depend on the range.
    pub(super) fn is_field(&self, select: &SelectPlan, name: &str, cast: Option<DataType>) -> bool {
        if let Some(data_type) = cast {
            return data_type != DataType::Tag;
        }

        let names = BTreeSet::from([name]);
        tables(select)
            .filter_map(|table| {
                self.schema
                    .table(&table.name, FieldSelection::Named(&names))
            })
            .any(|info| info.field_type(name).is_some())
    }
}

/// Checks that a following statement reads each measurement once. `feature` is the part of it that follows series.
pub(super) fn check_tables(select: &SelectPlan, feature: &str) -> Result<(), QueryError> {
    let mut measurements = HashSet::new();
    match tables(select).find(|table| !measurements.insert(&table.name.measurement)) {
        Some(table) => Err(QueryError::Invalid(format!(
            "{feature} cannot read the measurement {:?} twice, or from two retention policies or databases; use one \
             statement for each",
            table.name.measurement
        ))),
        None => Ok(()),
    }
}

fn tables(select: &SelectPlan) -> impl Iterator<Item = &SourceTable> {
    select.sources.iter().filter_map(|source| match source {
        PlanSource::Table(table) => Some(table),
        PlanSource::Subquery(_) => None,
    })
}

/// The distinct names in some expressions, with their types.
fn references<'a>(
    exprs: impl IntoIterator<Item = &'a Expr>,
) -> BTreeSet<(&'a str, Option<DataType>)> {
    let mut found = BTreeSet::new();
    for expr in exprs {
        expr.walk(&mut |part| {
            if let Expr::VarRef { name, cast } = part {
                found.insert((name.as_str(), *cast));
            }
        });
    }
    found
}
