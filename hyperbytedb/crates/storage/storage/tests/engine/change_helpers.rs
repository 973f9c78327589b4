//! Test shorthands for schema changes and deletes. Production code passes a [`SchemaChange`].

use storage::{
    ContinuousQuery, Engine, MeasurementScope, PolicyChange, Result, SchemaChange, SeriesPredicate,
    Subscription, TimeSpan, Version,
};

/// A request to delete points.
#[derive(Debug, Clone)]
pub struct DeleteRequest<'a> {
    pub database: &'a str,
    /// `None`: all retention policies.
    pub policy: Option<&'a str>,
    pub measurements: &'a MeasurementScope,
    pub series: &'a SeriesPredicate,
    /// In nanoseconds, both ends included.
    pub time: TimeSpan,
}

/// Shorthands for anything that can apply schema changes.
pub trait ApplyChanges {
    fn apply_change(&self, change: &SchemaChange) -> Result<()>;

    fn create_database(&self, name: &str, policy: Option<(&str, &PolicyChange)>) -> Result<()> {
        self.apply_change(&SchemaChange::CreateDatabase {
            name: name.into(),
            policy: policy.map(|(name, change)| (name.into(), change.clone())),
        })
    }

    fn drop_database(&self, name: &str) -> Result<()> {
        self.apply_change(&SchemaChange::DropDatabase { name: name.into() })
    }

    fn create_policy(&self, database: &str, name: &str, policy: &PolicyChange) -> Result<()> {
        self.apply_change(&SchemaChange::CreatePolicy {
            database: database.into(),
            name: name.into(),
            policy: policy.clone(),
        })
    }

    fn alter_policy(&self, database: &str, name: &str, policy: &PolicyChange) -> Result<()> {
        self.apply_change(&SchemaChange::AlterPolicy {
            database: database.into(),
            name: name.into(),
            policy: policy.clone(),
        })
    }

    fn drop_policy(&self, database: &str, name: &str) -> Result<()> {
        self.apply_change(&SchemaChange::DropPolicy {
            database: database.into(),
            name: name.into(),
        })
    }

    fn drop_measurement(&self, database: &str, name: &str) -> Result<()> {
        self.apply_change(&SchemaChange::DropMeasurement {
            database: database.into(),
            name: name.into(),
        })
    }

    fn drop_fields(&self, database: &str, measurement: &str, fields: &[&str]) -> Result<()> {
        self.apply_change(&SchemaChange::DropFields {
            database: database.into(),
            measurement: measurement.into(),
            fields: fields.iter().map(ToString::to_string).collect(),
        })
    }

    fn delete(&self, delete: &DeleteRequest<'_>) -> Result<()> {
        self.apply_change(&SchemaChange::Delete {
            database: delete.database.into(),
            policy: delete.policy.map(str::to_string),
            measurements: delete.measurements.clone(),
            series: delete.series.clone(),
            min_time: delete.time.first,
            max_time: delete.time.last,
        })
    }

    fn create_continuous_query(&self, database: &str, query: &ContinuousQuery) -> Result<()> {
        self.apply_change(&SchemaChange::CreateContinuousQuery {
            database: database.into(),
            query: query.clone(),
        })
    }

    fn drop_continuous_query(&self, database: &str, name: &str) -> Result<()> {
        self.apply_change(&SchemaChange::DropContinuousQuery {
            database: database.into(),
            name: name.into(),
        })
    }

    fn create_subscription(&self, database: &str, subscription: &Subscription) -> Result<()> {
        self.apply_change(&SchemaChange::CreateSubscription {
            database: database.into(),
            subscription: subscription.clone(),
        })
    }

    fn drop_subscription(&self, database: &str, policy: &str, name: &str) -> Result<()> {
        self.apply_change(&SchemaChange::DropSubscription {
            database: database.into(),
            policy: policy.into(),
            name: name.into(),
        })
    }

    fn create_user(&self, name: &str, hash: String, admin: bool) -> Result<()> {
        self.apply_change(&SchemaChange::CreateUser {
            name: name.into(),
            hash,
            admin,
        })
    }

    fn drop_user(&self, name: &str) -> Result<()> {
        self.apply_change(&SchemaChange::DropUser {
            name: name.into(),
            keeps_admin: false,
        })
    }
}

impl ApplyChanges for Engine {
    fn apply_change(&self, change: &SchemaChange) -> Result<()> {
        self.apply_change(change)
    }
}

/// Applies changes to an engine with a fixed version, as if another node had assigned it.
pub struct AtVersion<'a>(pub &'a Engine, pub Version);

impl ApplyChanges for AtVersion<'_> {
    fn apply_change(&self, change: &SchemaChange) -> Result<()> {
        self.0.apply_change_with_version(change, self.1)
    }
}
