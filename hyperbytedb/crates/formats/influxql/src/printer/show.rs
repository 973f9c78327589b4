//! Prints `SHOW` statements.

use std::fmt;

use super::Printer;
use crate::ast::{
    MeasurementName, ShowCardinality, ShowClauses, ShowMeasurements, ShowTagKeys,
    ShowTagValuesCardinality, Statement, TagKeyFilter,
};

impl Printer<'_, '_> {
    pub(super) fn show(&mut self, statement: &Statement) -> fmt::Result {
        match statement {
            Statement::ShowBackfills => self.text("SHOW BACKFILLS"),
            Statement::ShowContinuousQueries => self.text("SHOW CONTINUOUS QUERIES"),
            Statement::ShowDatabases => self.text("SHOW DATABASES"),
            Statement::ShowDiagnostics { module } => self.module("SHOW DIAGNOSTICS", module),
            Statement::ShowFieldKeyCardinality(show) => {
                self.cardinality("SHOW FIELD KEY", show, None)
            }
            Statement::ShowFieldKeys(show) => self.show_clauses("SHOW FIELD KEYS", show, None),
            Statement::ShowGrants { user } => self.keyword_and_name("SHOW GRANTS FOR ", user),
            Statement::ShowMeasurementCardinality(show) => {
                self.cardinality("SHOW MEASUREMENT", show, None)
            }
            Statement::ShowMeasurements(show) => self.measurements(show),
            Statement::ShowQueries => self.text("SHOW QUERIES"),
            Statement::ShowRetentionPolicies { database } => {
                self.text("SHOW RETENTION POLICIES")?;
                self.optional_name(" ON ", database.as_deref())
            }
            Statement::ShowSeries(show) => self.show_clauses("SHOW SERIES", show, None),
            Statement::ShowSeriesCardinality(show) => self.cardinality("SHOW SERIES", show, None),
            Statement::ShowShardGroups => self.text("SHOW SHARD GROUPS"),
            Statement::ShowShards => self.text("SHOW SHARDS"),
            Statement::ShowStats { module } => self.module("SHOW STATS", module),
            Statement::ShowSubscriptions => self.text("SHOW SUBSCRIPTIONS"),
            Statement::ShowTagKeyCardinality(show) => self.cardinality("SHOW TAG KEY", show, None),
            Statement::ShowTagKeys(show) => self.tag_keys(show),
            Statement::ShowTagValues(show) => {
                self.show_clauses("SHOW TAG VALUES", &show.show, Some(&show.key))
            }
            Statement::ShowTagValuesCardinality(ShowTagValuesCardinality { show, key }) => {
                self.cardinality("SHOW TAG VALUES", show, Some(key))
            }
            Statement::ShowUsers => self.text("SHOW USERS"),
            other => self.statement(other),
        }
    }

    fn module(&mut self, prefix: &str, module: &Option<String>) -> fmt::Result {
        self.text(prefix)?;
        let Some(module) = module else {
            return Ok(());
        };
        self.text(" FOR ")?;
        self.string(module)
    }

    fn show_clauses(
        &mut self,
        prefix: &str,
        show: &ShowClauses,
        key: Option<&TagKeyFilter>,
    ) -> fmt::Result {
        self.text(prefix)?;
        self.optional_name(" ON ", show.database.as_deref())?;
        self.clause(" FROM ", &show.sources, Self::source)?;
        self.key_filter(key)?;
        self.condition(show.condition.as_ref())?;
        self.clause(" ORDER BY ", &show.sort, Self::sort_field)?;
        self.count_clause(" LIMIT ", show.limit)?;
        self.count_clause(" OFFSET ", show.offset)
    }

    fn tag_keys(&mut self, show: &ShowTagKeys) -> fmt::Result {
        self.show_clauses("SHOW TAG KEYS", &show.show, show.key.as_ref())?;
        self.count_clause(" SLIMIT ", show.slimit)?;
        self.count_clause(" SOFFSET ", show.soffset)
    }

    fn cardinality(
        &mut self,
        prefix: &str,
        show: &ShowCardinality,
        key: Option<&TagKeyFilter>,
    ) -> fmt::Result {
        self.text(prefix)?;
        self.text(if show.exact {
            " EXACT CARDINALITY"
        } else {
            " CARDINALITY"
        })?;
        self.optional_name(" ON ", show.database.as_deref())?;
        self.clause(" FROM ", &show.sources, Self::source)?;
        self.key_filter(key)?;
        self.condition(show.condition.as_ref())?;
        self.clause(" GROUP BY ", &show.dimensions, Self::expr)?;
        self.count_clause(" LIMIT ", show.limit)?;
        self.count_clause(" OFFSET ", show.offset)
    }

    fn key_filter(&mut self, key: Option<&TagKeyFilter>) -> fmt::Result {
        match key {
            None => Ok(()),
            Some(TagKeyFilter::Eq(name)) => self.keyword_and_name(" WITH KEY = ", name),
            Some(TagKeyFilter::NotEq(name)) => self.keyword_and_name(" WITH KEY != ", name),
            Some(TagKeyFilter::EqRegex(regex)) => {
                self.text(" WITH KEY =~ ")?;
                self.regex(regex)
            }
            Some(TagKeyFilter::NotEqRegex(regex)) => {
                self.text(" WITH KEY !~ ")?;
                self.regex(regex)
            }
            Some(TagKeyFilter::In(names)) => {
                self.text(" WITH KEY IN (")?;
                self.list(names, ", ", |printer, name| printer.ident(name))?;
                self.text(")")
            }
        }
    }

    fn measurements(&mut self, show: &ShowMeasurements) -> fmt::Result {
        self.text("SHOW MEASUREMENTS")?;
        if show.wildcard_database {
            self.text(" ON *")?;
        }
        self.optional_name(" ON ", show.database.as_deref())?;
        if show.wildcard_policy {
            self.text(".*")?;
        }
        self.optional_name(".", show.retention_policy.as_deref())?;
        if let Some(source) = &show.source {
            self.text(match source.name {
                MeasurementName::Regex(_) => " WITH MEASUREMENT =~ ",
                _ => " WITH MEASUREMENT = ",
            })?;
            self.measurement(source)?;
        }
        self.condition(show.condition.as_ref())?;
        self.clause(" ORDER BY ", &show.sort, Self::sort_field)?;
        self.count_clause(" LIMIT ", show.limit)?;
        self.count_clause(" OFFSET ", show.offset)
    }
}
