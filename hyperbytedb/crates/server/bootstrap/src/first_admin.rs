//! Gives a node that requires credentials its first admin, at any start. Until it has one, clients can create one.
//!
//! This is no part of the first start, and must never repeat it: an interrupted first start drops all databases and
//! users. The step creates one user, changes none, and only warns if it fails.

use auth::NO_ADMIN_WARNING;
use influxql::ast::{CreateUser, Statement};
use query::error::QueryError;
use replication::{Cluster, Duty};
use services::statements::QueryService;
use storage::{Engine, Schema};

use super::{FirstStartError, RETRY_DELAY, environment_variable, variables, wait_until_current};

/// The reason why the variables give the node no admin.
#[derive(Debug, thiserror::Error)]
enum NotCreated {
    #[error("INFLUXDB_ADMIN_USER is not set")]
    NoName,
    #[error("INFLUXDB_ADMIN_USER has no password in INFLUXDB_ADMIN_PASSWORD or its _FILE")]
    NoPassword,
    #[error(transparent)]
    Unreadable(#[from] FirstStartError),
    #[error("INFLUXDB_ADMIN_USER names an existing user, who is not promoted: choose another name")]
    NameTaken,
    #[error("INFLUXDB_ADMIN_USER cannot be created: {0}")]
    Statement(#[from] QueryError),
}

/// The admin that `INFLUXDB_ADMIN_USER` and its password describe.
pub struct FirstAdmin {
    name: Option<String>,
}

impl FirstAdmin {
    /// Reads the environment of this process. The password is read only if no admin exists: its file may be a pipe.
    #[must_use]
    pub fn from_environment() -> Self {
        Self {
            name: get_variable("ADMIN_USER"),
        }
    }

    /// Creates the admin on a standalone node that has none, and that does not serve clients yet.
    pub async fn create_standalone(self, engine: &Engine, service: &QueryService) {
        if engine.with_schema(Schema::has_admin) {
            return;
        }

        let outcome = match read_user(self.name) {
            Ok(user) => create(&user, engine, service).await,
            Err(reason) => Err(reason),
        };
        if let Err(reason) = outcome {
            warn(&reason);
        }
    }

    /// Creates the admin if the cluster has none. Only the cluster can tell, since this node may have been wiped,
    /// restored or down, so this waits for as long as the cluster does not respond.
    pub(super) async fn create_in_cluster(self, cluster: &Cluster, service: &QueryService) {
        if cluster_has_admin(cluster).await {
            return;
        }

        let outcome = match read_user(self.name) {
            Ok(user) => create_with_retries(&user, cluster, service).await,
            Err(reason) => Err(reason),
        };

        // All nodes try at once, and all but one fail.
        if let Err(reason) = outcome
            && !cluster_has_admin(cluster).await
        {
            warn(&reason);
        }
    }

    pub(super) fn is_configured(&self) -> bool {
        let password =
            get_variable("ADMIN_PASSWORD").or_else(|| get_variable("ADMIN_PASSWORD_FILE"));
        self.name.is_some() && password.is_some()
    }
}

fn get_variable(name: &str) -> Option<String> {
    environment_variable(&format!("INFLUXDB_{name}"))
}

fn read_user(name: Option<String>) -> Result<CreateUser, NotCreated> {
    let name = name.ok_or(NotCreated::NoName)?;
    let password =
        variables::read_password("ADMIN_PASSWORD", &get_variable, &|_| Ok(String::new()))?;
    if password.is_empty() {
        return Err(NotCreated::NoPassword);
    }

    Ok(CreateUser {
        name,
        password,
        is_hash: false,
        admin: true,
    })
}

async fn create(
    user: &CreateUser,
    engine: &Engine,
    service: &QueryService,
) -> Result<(), NotCreated> {
    if engine.with_schema(|schema| schema.user(&user.name).is_ok()) {
        return Err(NotCreated::NameTaken);
    }

    let statement = Statement::CreateUser(user.clone());
    service
        .run_blocking(move |service| service.run_internal(&statement))
        .await?;
    tracing::info!(
        user = user.name,
        "no admin existed, so INFLUXDB_ADMIN_USER was created"
    );
    Ok(())
}

async fn create_with_retries(
    user: &CreateUser,
    cluster: &Cluster,
    service: &QueryService,
) -> Result<(), NotCreated> {
    while !cluster_has_admin(cluster).await {
        // Each attempt hashes the password, which a node that may not change the schema can spare itself.
        if cluster.check_duty(Duty::ChangeSchema).is_ok() {
            match create(user, &cluster.engine, service).await {
                Err(NotCreated::Statement(QueryError::Unavailable(_))) => {}
                outcome => return outcome,
            }
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
    Ok(())
}

async fn cluster_has_admin(cluster: &Cluster) -> bool {
    wait_until_current(cluster).await;
    cluster.engine.with_schema(Schema::has_admin)
}

fn warn(reason: &NotCreated) {
    tracing::warn!(%reason, "{NO_ADMIN_WARNING}");
}
