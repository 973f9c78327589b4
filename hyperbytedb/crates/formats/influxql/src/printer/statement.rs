//! Prints statements. `SHOW` statements are delegated to `show.rs`.

use std::fmt;

use super::{Printer, REDACTED};
use crate::ast::{
    AlterMeasurement, AlterRetentionPolicy, CreateContinuousQuery, CreateDatabase,
    CreateRetentionPolicy, CreateSubscription, DeleteSeries, Grant, MeasurementChange,
    PolicyOptions, Privilege, Statement,
};
use crate::period::Period;

impl Printer<'_, '_> {
    pub(crate) fn statement(&mut self, statement: &Statement) -> fmt::Result {
        match statement {
            Statement::AlterMeasurement(alter) => self.alter_measurement(alter),
            Statement::AlterRetentionPolicy(alter) => self.alter_retention_policy(alter),
            Statement::Backfill {
                name,
                database,
                condition,
            } => {
                self.name_on_database("BACKFILL CONTINUOUS QUERY ", name, database)?;
                self.condition(condition.as_ref())
            }
            Statement::CreateContinuousQuery(create) => self.create_continuous_query(create),
            Statement::CreateDatabase(create) => self.create_database(create),
            Statement::CreateRetentionPolicy(create) => self.create_retention_policy(create),
            Statement::CreateSubscription(create) => self.create_subscription(create),
            Statement::CreateUser(create) => {
                self.keyword_and_name("CREATE USER ", &create.name)?;
                let admin = if create.admin {
                    " WITH ALL PRIVILEGES"
                } else {
                    ""
                };
                let hash = if create.is_hash { " HASH" } else { "" };
                write!(self.out, " WITH PASSWORD{hash} {REDACTED}{admin}")
            }
            Statement::Delete(delete) => self.delete("DELETE", delete),
            Statement::DropContinuousQuery { name, database } => {
                self.name_on_database("DROP CONTINUOUS QUERY ", name, database)
            }
            Statement::DropDatabase { name } => self.keyword_and_name("DROP DATABASE ", name),
            Statement::DropMeasurement { name } => self.keyword_and_name("DROP MEASUREMENT ", name),
            Statement::DropRetentionPolicy { name, database } => {
                self.name_on_database("DROP RETENTION POLICY ", name, database)
            }
            Statement::DropSeries(delete) => self.delete("DROP SERIES", delete),
            Statement::DropShard { id } => {
                self.text("DROP SHARD ")?;
                self.literal(&id.to_string())
            }
            Statement::DropSubscription {
                name,
                database,
                retention_policy,
            } => {
                self.name_on_database("DROP SUBSCRIPTION ", name, database)?;
                self.keyword_and_name(".", retention_policy)
            }
            Statement::DropUser { name } => self.keyword_and_name("DROP USER ", name),
            Statement::Explain { select, analyze } => {
                self.text(if *analyze {
                    "EXPLAIN ANALYZE "
                } else {
                    "EXPLAIN "
                })?;
                self.select(select)
            }
            Statement::Grant(grant) => self.grant("GRANT ", grant, " TO "),
            Statement::KillBackfill { name, database } => {
                self.name_on_database("KILL BACKFILL ", name, database)
            }
            Statement::KillQuery { id, host } => {
                self.text("KILL QUERY ")?;
                self.literal(&id.to_string())?;
                self.optional_name(" ON ", host.as_deref())
            }
            Statement::RenameDatabase { from, to } => {
                self.keyword_and_name("ALTER DATABASE ", from)?;
                self.keyword_and_name(" RENAME TO ", to)
            }
            Statement::Revoke(grant) => self.grant("REVOKE ", grant, " FROM "),
            Statement::Select(select) => self.select(select),
            Statement::SetPassword { user, .. } => {
                self.keyword_and_name("SET PASSWORD FOR ", user)?;
                write!(self.out, " = {REDACTED}")
            }
            show => self.show(show),
        }
    }

    /// Prints `prefix name ON database`.
    fn name_on_database(&mut self, prefix: &str, name: &str, database: &str) -> fmt::Result {
        self.keyword_and_name(prefix, name)?;
        self.keyword_and_name(" ON ", database)
    }

    fn delete(&mut self, prefix: &str, delete: &DeleteSeries) -> fmt::Result {
        self.text(prefix)?;
        self.clause(" FROM ", &delete.sources, Self::source)?;
        self.condition(delete.condition.as_ref())
    }

    fn grant(&mut self, prefix: &str, grant: &Grant, direction: &str) -> fmt::Result {
        self.text(prefix)?;
        self.text(match grant.privilege {
            Privilege::Read => "READ",
            Privilege::Write => "WRITE",
            Privilege::All => "ALL PRIVILEGES",
        })?;
        self.optional_name(" ON ", grant.database.as_deref())?;
        self.keyword_and_name(direction, &grant.user)
    }

    fn create_database(&mut self, create: &CreateDatabase) -> fmt::Result {
        self.keyword_and_name("CREATE DATABASE ", &create.name)?;
        let Some(policy) = &create.policy else {
            return Ok(());
        };
        self.text(" WITH")?;
        self.durations(policy)?;
        self.write_limits(policy)?;
        self.optional_name(" NAME ", policy.name.as_deref())
    }

    fn create_retention_policy(&mut self, create: &CreateRetentionPolicy) -> fmt::Result {
        self.name_on_database("CREATE RETENTION POLICY ", &create.name, &create.database)?;
        self.policy_options(&create.options, create.default)
    }

    fn alter_measurement(&mut self, alter: &AlterMeasurement) -> fmt::Result {
        self.keyword_and_name("ALTER MEASUREMENT ", &alter.name)?;
        self.optional_name(" ON ", alter.database.as_deref())?;
        match &alter.change {
            MeasurementChange::AlterField(field) => {
                self.keyword_and_name(" ALTER FIELD ", &field.name)?;
                let force = if field.force { " FORCE" } else { "" };
                write!(self.out, " TYPE {}{force}", field.data_type.name())
            }
            MeasurementChange::Rename(to) => self.keyword_and_name(" RENAME TO ", to),
            MeasurementChange::DropFields(fields) => {
                self.clause(" DROP FIELD ", fields, |printer, field| {
                    printer.ident(field)
                })
            }
        }
    }

    fn alter_retention_policy(&mut self, alter: &AlterRetentionPolicy) -> fmt::Result {
        self.name_on_database("ALTER RETENTION POLICY ", &alter.name, &alter.database)?;
        self.policy_options(&alter.options, alter.default)
    }

    fn policy_options(&mut self, options: &PolicyOptions, default: bool) -> fmt::Result {
        self.durations(options)?;
        if default {
            self.text(" DEFAULT")?;
        }
        self.write_limits(options)
    }

    fn durations(&mut self, options: &PolicyOptions) -> fmt::Result {
        self.optional_duration(" DURATION ", options.duration)?;
        if let Some(replication) = options.replication {
            self.text(" REPLICATION ")?;
            self.literal(&replication.to_string())?;
        }
        self.optional_duration(" SHARD DURATION ", options.shard_duration)
    }

    fn write_limits(&mut self, options: &PolicyOptions) -> fmt::Result {
        self.optional_duration(" FUTURE LIMIT ", options.future_limit)?;
        self.optional_duration(" PAST LIMIT ", options.past_limit)
    }

    fn optional_duration(&mut self, prefix: &str, value: Option<i64>) -> fmt::Result {
        let Some(nanoseconds) = value else {
            return Ok(());
        };
        self.text(prefix)?;
        self.duration(nanoseconds)
    }

    fn optional_period(&mut self, prefix: &str, value: Option<Period>) -> fmt::Result {
        let Some(period) = value else {
            return Ok(());
        };
        self.text(prefix)?;
        self.literal(&period.to_string())
    }

    fn create_continuous_query(&mut self, create: &CreateContinuousQuery) -> fmt::Result {
        self.name_on_database("CREATE CONTINUOUS QUERY ", &create.name, &create.database)?;
        if create.resample_every.is_some() || create.resample_for.is_some() {
            self.text(" RESAMPLE")?;
            self.optional_period(" EVERY ", create.resample_every)?;
            self.optional_period(" FOR ", create.resample_for)?;
        }
        if let Some(backfill) = &create.backfill {
            self.text(" BACKFILL")?;
            self.condition(backfill.condition.as_ref())?;
        }
        self.text(" BEGIN ")?;
        self.select(&create.select)?;
        self.text(" END")
    }

    fn create_subscription(&mut self, create: &CreateSubscription) -> fmt::Result {
        self.name_on_database("CREATE SUBSCRIPTION ", &create.name, &create.database)?;
        self.keyword_and_name(".", &create.retention_policy)?;
        write!(self.out, " DESTINATIONS {} ", create.mode)?;
        self.list(&create.destinations, ", ", |printer, url| {
            printer.string(url)
        })
    }
}
