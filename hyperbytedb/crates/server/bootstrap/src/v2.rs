//! The set-up that the image of InfluxDB 2.x performs for `DOCKER_INFLUXDB_INIT_MODE=setup`.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use change_log::Actor;
use config::client_configs::{self, ClientConfig, ClientConfigs};
use config::influxdb2::INIT_PREFIX;
use replication::{ReplicationError, SchemaChanger};
use storage::{Engine, NewBucket, PolicyChange};

use super::variables::{Credentials, read_secret};
use super::{FirstStartError, Result};
use services::organization::{Setup, new_bucket, set_up};

/// What the variables ask for.
#[derive(Clone)]
pub(super) struct V2Setup {
    user: String,
    password: String,
    organization: String,
    bucket: NewBucket,
    token: Option<String>,
    /// The configs file of `influx`, and the name of the entry to make in it.
    client_config: Option<(PathBuf, String)>,
}

impl V2Setup {
    /// `get_variable` takes full names. Returns `None` without a mode, as the image then ignores the other variables.
    pub fn read(get_variable: &dyn Fn(&str) -> Option<String>) -> Result<Option<Self>> {
        let invalid = |name: &'static str, reason: &str| FirstStartError::InitVariable {
            name,
            reason: reason.to_string(),
        };
        let plain = |name: &str| get_variable(&format!("{INIT_PREFIX}{name}"));
        // The image prefers the file.
        let secret = |name: &str| match plain(&format!("{name}_FILE")) {
            Some(path) => read_secret(&format!("{INIT_PREFIX}{name}_FILE"), &path)
                .map(|text| Some(text).filter(|text| !text.is_empty())),
            None => Ok(plain(name)),
        };
        let required =
            |name, value: Option<String>| value.ok_or_else(|| invalid(name, "must be set"));

        match plain("MODE").as_deref() {
            None => return Ok(None),
            Some("setup") => {}
            Some("upgrade") => {
                let reason = "`upgrade` is not supported: migrate the files of InfluxDB 1.x as docs/reference/drop-in.md describes";
                return Err(invalid("MODE", reason));
            }
            Some(_) => return Err(invalid("MODE", "must be `setup`")),
        }

        let duration_ns = match plain("RETENTION").as_deref() {
            None | Some("0") => Some(0),
            Some(text) => influxql::parse_duration(text).ok().filter(|ns| *ns >= 0),
        };
        let duration_ns = duration_ns
            .ok_or_else(|| invalid("RETENTION", "must be a duration such as 30d, or 0"))?;
        let options = PolicyChange {
            duration_ns: Some(duration_ns),
            ..PolicyChange::default()
        };
        let bucket = new_bucket(&required("BUCKET", plain("BUCKET"))?, options);

        Ok(Some(Self {
            user: required("USERNAME", secret("USERNAME")?)?,
            password: required("PASSWORD", secret("PASSWORD")?)?,
            organization: required("ORG", plain("ORG"))?,
            bucket: bucket.map_err(|error| invalid("BUCKET", &error.to_string()))?,
            token: secret("ADMIN_TOKEN")?,
            client_config: get_variable(client_configs::PATH_VARIABLE).map(|path| {
                let name = plain("CLI_CONFIG_NAME");
                (
                    path.into(),
                    name.unwrap_or_else(|| client_configs::DEFAULT_NAME.into()),
                )
            }),
        }))
    }

    /// Lets `influx` in the container work without flags.
    fn save_client_config(&self, path: &Path, name: &str, token: &str) -> std::io::Result<()> {
        let mut configs = ClientConfigs::load(path)?;
        let config = ClientConfig {
            token: token.to_string(),
            org: self.organization.clone(),
            active: true,
            ..ClientConfig::default()
        };
        configs.put(name, config);
        configs.save(path)
    }

    /// Sets up the server, and returns the variables that init scripts get.
    pub async fn run(
        &self,
        engine: &Arc<Engine>,
        changes: &SchemaChanger,
    ) -> std::result::Result<Credentials, ReplicationError> {
        let setup = Setup {
            user: self.user.clone(),
            password: Some(self.password.clone()),
            organization: self.organization.clone(),
            bucket: self.bucket.clone(),
            token: self.token.clone(),
        };

        let owned_engine = engine.clone();
        let changes = changes.clone();
        // These variables have turned authentication on already.
        let task = tokio::task::spawn_blocking(move || {
            set_up(setup, &owned_engine, &changes, &Actor::Node, || Ok(()))
        });
        let outcome = task.await;
        let outcome = outcome.map_err(|error| ReplicationError::Rejected(error.to_string()))??;
        tracing::info!("first start: created the admin, the operator token and the bucket");

        if let Some((path, name)) = &self.client_config
            && let Err(error) = self.save_client_config(path, name, &outcome.token)
        {
            tracing::warn!(%error, "first start: cannot save the token for `influx` in {}", path.display());
        }
        if self.token.is_none() {
            // Only its hash is stored, and the configs file of `influx` is often lost with the container.
            tracing::warn!("{INIT_PREFIX}ADMIN_TOKEN:{}", outcome.token);
        }

        let (organization_id, user_id) = engine.with_schema(|schema| {
            let user = schema.user(&self.user).ok();
            (schema.organization.id(), user.map(storage::User::id))
        });

        let mut credentials = Credentials::default();
        for (name, id) in [
            ("USER_ID", user_id),
            ("ORG_ID", Some(organization_id)),
            ("BUCKET_ID", Some(outcome.bucket_id)),
        ] {
            let id = id.map(|id| id.to_string()).unwrap_or_default();
            credentials.add(&format!("{INIT_PREFIX}{name}"), &id);
        }

        credentials.add("INFLUX_TOKEN", &outcome.token);
        credentials.add("INFLUX_ORG", &self.organization);
        credentials.add("INFLUX_USERNAME", &self.user);
        credentials.add("INFLUX_PASSWORD", &self.password);
        Ok(credentials)
    }
}
