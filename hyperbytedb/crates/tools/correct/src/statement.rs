//! What a statement makes of one point. Nothing in this module does I/O.
//!
//! A key may be a tag in one measurement and a field in another, so the statement becomes one [`TableRule`] for each table.

mod absent_tags;
mod assignment;
mod condition;
mod number;
mod rule;
mod schema;
mod temporary_tag;
mod term;
mod time_bound;
mod time_move;

use std::rc::Rc;

use correction_protocol::{DatabaseDescription, PolicyDescription};
use influxql::ast::{DataType, Expr, Measurement, MeasurementName, Source};
use influxql::{CorrectionStatement, quote_ident};
use regex::Regex;

pub use self::absent_tags::measurements_without_tag;
pub use self::assignment::{OnConflict, convert_content};
pub use self::condition::{TagFilter, compile_regex};
pub use self::rule::{Corrected, SeriesRule, TableRule, Verdict};
use self::schema::Schema;
pub use self::temporary_tag::advise_temporary_tag;
use self::term::Binder;
pub use self::term::{compare_numbers, is_measurement_key};
pub use self::time_move::assigns_time;
use crate::error::StatementError;

/// The columns of Flux's tables, each with what a correction has in its place.
const NAMES_OF_FLUX: [(&str, &str); 4] = [
    ("_measurement", "_name"),
    (
        "_field",
        "the field's own name: `SET new::field = old, old = NULL` renames a field, and `SET old = NULL` removes its values",
    ),
    ("_value", "the field's own name, as in `WHERE power > 5000`"),
    ("_time", "time"),
];

/// The rules for those tables of one retention policy in which the statement may select a point.
pub struct PolicyRules<'a> {
    pub policy: &'a PolicyDescription,
    pub tables: Vec<TableRule>,
}

/// Resolves the names of a statement. `now` is in nanoseconds.
///
/// # Errors
/// When a name is unknown or ambiguous, or an expression is not allowed.
pub fn bind<'a>(
    statement: &CorrectionStatement,
    description: &'a DatabaseDescription,
    on_conflict: Option<OnConflict>,
    now: i64,
) -> Result<Vec<PolicyRules<'a>>, StatementError> {
    let patterns = source_patterns(statement, description)?;
    let schema = Rc::new(Schema::new(description));

    let mut measurements = Vec::new();
    let mut policies = Vec::new();
    for policy in &description.policies {
        let mut tables = Vec::new();
        for table in &policy.tables {
            if !is_selected(&patterns, &policy.name, &table.measurement) {
                continue;
            }

            let binder = Binder {
                schema: &schema,
                measurement: &table.measurement,
                now,
                zone: statement.timezone.as_deref(),
            };
            measurements.push(table.measurement.as_str());
            tables.push(TableRule::new(
                statement,
                &binder,
                &policy.name,
                on_conflict,
            )?);
        }

        tables.retain(|table| !table.span.is_empty());
        policies.push(PolicyRules { policy, tables });
    }

    check_keys(statement, &schema, &measurements)?;
    Ok(policies)
}

/// Removes the database from the statement's measurements.
///
/// # Errors
/// When one of them is in another database, or means its default policy in a query, but would mean all policies here.
pub fn remove_database(
    statement: &mut CorrectionStatement,
    database: &str,
) -> Result<(), StatementError> {
    for source in &mut statement.sources {
        let Source::Measurement(measurement) = source else {
            continue;
        };

        match measurement.database.take() {
            Some(named) if named != database => {
                return Err(StatementError::OtherDatabase {
                    named: quote_ident(&named),
                    given: quote_ident(database),
                });
            }
            Some(_) if measurement.retention_policy.is_none() => {
                return Err(StatementError::DatabaseWithoutPolicy(
                    measurement.to_string(),
                ));
            }
            _ => {}
        }
    }
    Ok(())
}

fn is_selected(patterns: &[SourcePattern], policy: &str, measurement: &str) -> bool {
    patterns.is_empty() || patterns.iter().any(|one| one.matches(policy, measurement))
}

/// An item of `FROM`.
pub struct SourcePattern {
    policy: Option<String>,
    name: NamePattern,
}

enum NamePattern {
    Exact(String),
    Regex(Regex),
}

impl SourcePattern {
    /// # Errors
    /// When its regular expression is too large.
    pub fn new(measurement: &Measurement) -> Result<Self, StatementError> {
        let name = match &measurement.name {
            MeasurementName::Name(name) => NamePattern::Exact(name.clone()),
            MeasurementName::Regex(pattern) => NamePattern::Regex(compile_regex(pattern)?),
            MeasurementName::BackReference => {
                return Err(StatementError::Unsupported(measurement.to_string()));
            }
        };
        Ok(Self {
            policy: measurement.retention_policy.clone(),
            name,
        })
    }

    /// `None` for a regular expression.
    pub fn exact_name(&self) -> Option<&str> {
        match &self.name {
            NamePattern::Exact(name) => Some(name),
            NamePattern::Regex(_) => None,
        }
    }

    pub fn matches_name(&self, measurement: &str) -> bool {
        match &self.name {
            NamePattern::Exact(name) => name == measurement,
            NamePattern::Regex(regex) => regex.is_match(measurement),
        }
    }

    pub fn matches(&self, policy: &str, measurement: &str) -> bool {
        self.policy.as_ref().is_none_or(|name| name == policy) && self.matches_name(measurement)
    }
}

fn source_patterns(
    statement: &CorrectionStatement,
    description: &DatabaseDescription,
) -> Result<Vec<SourcePattern>, StatementError> {
    let mut patterns = Vec::new();
    for source in &statement.sources {
        let Source::Measurement(measurement) = source else {
            return Err(StatementError::Unsupported(source.to_string()));
        };
        if let Some(name) = &measurement.retention_policy
            && !description.policies.iter().any(|one| one.name == *name)
        {
            return Err(StatementError::UnknownPolicy(quote_ident(name)));
        }

        let pattern = SourcePattern::new(measurement)?;
        let has_table = |policy: &PolicyDescription| {
            policy
                .tables
                .iter()
                .any(|table| pattern.matches(&policy.name, &table.measurement))
        };
        if !description.policies.iter().any(has_table) {
            return Err(StatementError::UnknownMeasurement(measurement.to_string()));
        }
        patterns.push(pattern);
    }
    Ok(patterns)
}

/// Refuses a key that none of the measurements has, because it is most likely misspelt.
fn check_keys(
    statement: &CorrectionStatement,
    schema: &Schema,
    measurements: &[&str],
) -> Result<(), StatementError> {
    let is_known = |name: &str, cast: Option<DataType>| {
        is_measurement_key(name, cast)
            || measurements
                .iter()
                .any(|measurement| schema.has_key(measurement, name, cast))
    };

    let mut read_keys = Vec::new();
    for assignment in statement
        .assignments
        .iter()
        .filter(|one| !assigns_time(one))
    {
        if assignment.value.is_none() {
            read_keys.push((&assignment.name, assignment.cast));
        } else if assignment.cast.is_none() && !is_known(&assignment.name, None) {
            let unknown = StatementError::UnknownTarget(quote_ident(&assignment.name));
            return Err(refuse_name_of_flux(&assignment.name).unwrap_or(unknown));
        }
    }

    let values = statement.assignments.iter().flat_map(|one| &one.value);
    for expression in values.chain(&statement.condition) {
        expression.walk(&mut |part| {
            if let Expr::VarRef { name, cast } = part
                && !part.is_time()
            {
                read_keys.push((name, *cast));
            }
        });
    }

    match read_keys.iter().find(|(name, cast)| !is_known(name, *cast)) {
        Some(&(name, cast)) => {
            let key = Expr::VarRef {
                name: name.clone(),
                cast,
            };
            Err(refuse_name_of_flux(name).unwrap_or(StatementError::UnknownKey(key.to_string())))
        }
        None => Ok(()),
    }
}

/// The usual advice for an unknown key would make a tag or a field that Flux cannot show.
fn refuse_name_of_flux(name: &str) -> Option<StatementError> {
    let (flux, instead) = NAMES_OF_FLUX.into_iter().find(|(flux, _)| *flux == name)?;
    Some(StatementError::FluxName { flux, instead })
}
