//! The setup of a new server from the environment variables of InfluxDB's container image: a database, users, and init
//! scripts.
//!
//! Variables and scripts have the same meaning as in the image of InfluxDB 1.8 (`init-influxdb.sh` in
//! influxdata/influxdata-docker). That image takes a failed setup for a complete one at its next start. Here, the
//! catalog counts as new until the last step has succeeded, and a standalone node first removes what a failed attempt
//! has created. That loses nothing, since such a node serves no clients until its first start is complete.
//!
//! The variables of the image of InfluxDB 2.x (`v2`) take the place of those of 1.x.
//!
//! The nodes of a cluster must serve each other before they can change the schema, and none of them knows whether it is
//! the first. Each therefore runs the statements in the background, and scripts that need a process are refused.
//!
//! Later starts only create a missing admin (`first_admin`), and tell the other members that credentials are required.

mod first_admin;
mod processes;
mod scripts;
mod v2;
mod variables;

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::Duration;

use auth::Authenticator;
use config::influxdb2::INIT_PREFIX;
use influxql::ast::Statement;
use observability::secrets::redact_urls_in;
use plumbing::files::is_visible;
use query::error::QueryError;
use query::kind::{StatementExecutor, statement_kind};
use replication::{Cluster, ReplicationError, SchemaChanger};
use storage::{Engine, SchemaChange, StorageError};

pub use first_admin::FirstAdmin;
use processes::{ScriptMode, ScriptRunner};
use services::statements::QueryService;
use v2::V2Setup;
use variables::Credentials;

/// The delay before a statement is retried while the cluster cannot make changes.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// A file in the catalog's directory that exists while a standalone node is in its first start. A cluster node serves
/// clients while its catalog is new, so the catalog alone does not prove that nothing else has written to it.
const ATTEMPT_FILE: &str = "first-start-incomplete";
const RETRY_ADVICE: &str =
    "the first start is incomplete, and the next start will repeat all of it";

/// The reason why the first start failed.
#[derive(Debug, thiserror::Error)]
pub enum FirstStartError {
    #[error("{origin}: {} cannot be read: {error}", path.display())]
    Unreadable {
        origin: String,
        path: PathBuf,
        error: io::Error,
    },
    #[error(
        "INFLUXDB_{0} must be set in a cluster, because each node would generate a different password"
    )]
    NoPassword(String),
    #[error("{INIT_PREFIX}{name}: {reason}")]
    InitVariable { name: &'static str, reason: String },
    #[error("{INIT_PREFIX}MODE=setup: {0}; {RETRY_ADVICE}")]
    Setup(ReplicationError),
    /// The statement itself is left out, since it may contain a password.
    #[error("{origin}: cannot parse the statement at {position}")]
    Syntax { origin: String, position: String },
    #[error("{origin}: {error}; {RETRY_ADVICE}")]
    Statement { origin: String, error: QueryError },
    #[error(
        "{}: shell scripts, USE and INSERT are not supported on a cluster node, because every node would run them: \
         remove the file, and run it once when the cluster is up",
        .0.display()
    )]
    ScriptInCluster(PathBuf),
    #[error(
        "{}: cannot start bash: {error}. The slim image has no shell: use the full image, or rewrite the script as \
         an .iql file",
        path.display()
    )]
    NoShell { path: PathBuf, error: io::Error },
    #[error("{} failed ({status}); {RETRY_ADVICE}", path.display())]
    ScriptFailed { path: PathBuf, status: ExitStatus },
    #[error("{}: {error}; {RETRY_ADVICE}", path.display())]
    Io { path: PathBuf, error: io::Error },
    #[error("stopped by a signal; {RETRY_ADVICE}")]
    Interrupted,
    #[error("cannot record the first start: {0}")]
    Storage(#[from] StorageError),
}
type Result<T> = std::result::Result<T, FirstStartError>;

impl FirstStartError {
    fn unreadable(origin: &str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        let origin = origin.to_string();
        let path = path.to_path_buf();
        |error| Self::Unreadable {
            origin,
            path,
            error,
        }
    }

    fn io(path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_path_buf();
        |error| Self::Io { path, error }
    }
}

/// One part of the first start.
#[derive(Debug, PartialEq)]
enum SetupStep {
    /// Statements that the node runs itself. `origin` is a variable or a file.
    Statements {
        origin: String,
        statements: Vec<Statement>,
    },
    /// A `*.sh` file.
    ShellScript(PathBuf),
    /// A script that runs as a program of its own, as in the image of InfluxDB 2.x.
    Program(PathBuf),
    /// An `*.iql` file with commands of the `influx` program, such as `USE` and `INSERT`. `input` is its text in the
    /// form that the program expects on standard input.
    InfluxScript { path: PathBuf, input: String },
}

impl SetupStep {
    fn parse(origin: String, text: &str) -> Result<Self> {
        match influxql::parse_query(text) {
            Ok(query) => Ok(Self::Statements {
                origin,
                statements: query.statements,
            }),
            Err(error) => Err(FirstStartError::Syntax {
                origin,
                position: error
                    .position()
                    .map_or_else(|| "its end".to_string(), |position| position.to_string()),
            }),
        }
    }

    /// The file of a step that runs as a separate process.
    fn script(&self) -> Option<&Path> {
        match self {
            Self::Statements { .. } => None,
            Self::ShellScript(path) | Self::Program(path) | Self::InfluxScript { path, .. } => {
                Some(path)
            }
        }
    }
}

/// The steps that set up a new server.
pub struct FirstStart {
    /// Comes before the steps.
    v2_setup: Option<V2Setup>,
    steps: Vec<SetupStep>,
    credentials: Credentials,
}

/// Returns true if the first start of the standalone node with this catalog has begun, but has not ended.
#[must_use]
pub fn is_first_start_incomplete(meta_dir: &Path) -> bool {
    is_visible(meta_dir.join(ATTEMPT_FILE))
}

/// An empty variable counts as not set, since Compose passes on those that have no value.
fn environment_variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// Generates a password for a variable that is not set, and logs it.
fn generate_password(variable: &str) -> Result<String> {
    let password = uuid::Uuid::new_v4().simple().to_string();
    tracing::warn!("INFLUXDB_{variable}:{password}");
    Ok(password)
}

impl FirstStart {
    /// Reads the environment of this process. Users are created only if `with_users` is set.
    ///
    /// # Errors
    /// When a file cannot be read, a statement cannot be parsed, or a cluster node lacks a password or has a script.
    pub fn from_environment(with_users: bool, in_cluster: bool) -> Result<Self> {
        let v2_setup = V2Setup::read(&environment_variable)?;
        // Compose files for 2.x often have such variables left over. Its image creates no user from them.
        let get_variable = |name: &str| {
            if v2_setup.is_some() {
                return None;
            }
            environment_variable(&format!("INFLUXDB_{name}"))
        };
        let missing_password = |variable: &str| {
            if in_cluster {
                Err(FirstStartError::NoPassword(variable.to_string()))
            } else {
                generate_password(variable)
            }
        };
        for warning in variables::warnings(&get_variable, with_users) {
            tracing::warn!("{warning}");
        }
        let (sources, credentials) = variables::read(&get_variable, with_users, &missing_password)?;
        let mut steps = Vec::new();
        for (origin, text) in sources {
            steps.push(SetupStep::parse(origin, &text)?);
        }
        steps.extend(scripts::read_configured(v2_setup.is_some())?);
        match steps.iter().find_map(SetupStep::script) {
            Some(path) if in_cluster => Err(FirstStartError::ScriptInCluster(path.into())),
            _ => Ok(Self {
                v2_setup,
                steps,
                credentials,
            }),
        }
    }

    fn is_empty(&self) -> bool {
        self.steps.is_empty() && self.v2_setup.is_none()
    }

    /// Returns true if a step runs as a separate process, and so needs a port to reach the node.
    #[must_use]
    pub fn has_scripts(&self) -> bool {
        self.steps.iter().any(|step| step.script().is_some())
    }

    /// Sets up a standalone node that does not serve clients yet. Scripts reach it on `script_port` of 127.0.0.1.
    /// Dropping the future kills a running script.
    ///
    /// # Errors
    /// When a step fails. The engine then still counts as new.
    pub async fn run_standalone(
        self,
        engine: &Arc<Engine>,
        service: &QueryService,
        meta_dir: &Path,
        script_port: u16,
    ) -> Result<()> {
        let attempt_file = meta_dir.join(ATTEMPT_FILE);
        if attempt_file
            .try_exists()
            .map_err(FirstStartError::io(&attempt_file))?
        {
            tracing::warn!("the first start was not completed; removing what it created");
            let origin = "undoing the incomplete first start";
            run_statements(service, origin, &drop_everything(engine)).await?;
        } else if self.is_empty() {
            return Ok(engine.finish_first_start()?);
        }

        // If this start is interrupted, the file tells the next one to undo it.
        File::create(&attempt_file)
            .and_then(|_| File::open(meta_dir)?.sync_all())
            .map_err(FirstStartError::io(&attempt_file))?;

        let credentials = match &self.v2_setup {
            Some(setup) => {
                let changes = SchemaChanger::new(engine.clone(), None);
                let outcome = setup.run(engine, &changes).await;
                outcome.map_err(FirstStartError::Setup)?
            }
            None => self.credentials,
        };

        let mut runner = ScriptRunner::new(&credentials, script_port);
        for step in &self.steps {
            match step {
                SetupStep::Statements { origin, statements } => {
                    run_statements(service, origin, statements).await?;
                }
                SetupStep::ShellScript(path) => runner.run(path, ScriptMode::Source).await?,
                SetupStep::Program(path) => runner.run(path, ScriptMode::Execute).await?,
                SetupStep::InfluxScript { path, input } => runner.run_influx(path, input).await?,
            }
        }

        runner.finish().await;
        engine.finish_first_start()?;
        // The file has no meaning once the catalog is no longer new.
        let _ignored = fs::remove_file(attempt_file);
        Ok(())
    }

    /// Runs the statements on a cluster node. Other nodes run them too, so a failure is only logged.
    async fn run_in_cluster(self, service: &QueryService, cluster: &Arc<Cluster>) {
        wait_until_current(cluster).await;

        // By now, a node that joined an existing cluster no longer counts as new.
        let result = match cluster.engine.is_new() {
            Ok(true) => {
                self.run_with_retries(service, cluster).await;
                cluster.engine.finish_first_start()
            }
            other => other.map(|_| ()),
        };
        if let Err(error) = result {
            tracing::error!(%error, "cannot record the first start; the next start will repeat it");
        }
    }

    async fn run_with_retries(&self, service: &QueryService, cluster: &Arc<Cluster>) {
        if let Some(setup) = &self.v2_setup {
            let changes = SchemaChanger::new(cluster.engine.clone(), Some(cluster.clone()));
            while let Err(error) = setup.run(&cluster.engine, &changes).await {
                let error = QueryError::from(error);
                if !matches!(error, QueryError::Unavailable(_)) {
                    // This is the outcome on all nodes but one.
                    tracing::warn!(%error, "first start: {INIT_PREFIX}MODE=setup");
                    break;
                }
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
        for step in &self.steps {
            let SetupStep::Statements { statements, .. } = step else {
                continue;
            };
            for statement in statements {
                while let Err(error) = run_statement(service, statement).await {
                    if !matches!(error, QueryError::Unavailable(_)) {
                        tracing::error!(%error, "first start: {}", describe(statement));
                        break;
                    }
                    tokio::time::sleep(RETRY_DELAY).await;
                }
            }
        }
    }
}

/// Sets up a cluster node in the background: first as `first_start` says if it is new, then with `first_admin` if it
/// requires credentials. While either may still create an admin, only an existing admin can create another.
///
/// # Errors
/// When the engine cannot record that the first start has nothing to do.
pub fn spawn_in_cluster(
    first_start: Option<FirstStart>,
    first_admin: Option<FirstAdmin>,
    service: QueryService,
    authenticator: Arc<Authenticator>,
    cluster: Arc<Cluster>,
) -> Result<()> {
    if first_start.as_ref().is_some_and(FirstStart::is_empty) {
        cluster.engine.finish_first_start()?;
    }
    let first_start = first_start.filter(|first_start| !first_start.is_empty());

    let has_admin_variables = first_admin.as_ref().is_some_and(FirstAdmin::is_configured);
    authenticator.expect_admin(first_start.is_some() || has_admin_variables);
    tokio::spawn(async move {
        if let Some(first_start) = first_start {
            first_start.run_in_cluster(&service, &cluster).await;
        }
        if let Some(first_admin) = first_admin {
            first_admin.create_in_cluster(&cluster, &service).await;
        }
        authenticator.expect_admin(false);
    });
    Ok(())
}

/// Tells the other members that this one requires credentials, so that none of them stays open for lack of the setting.
/// The cluster refuses that until all members are up and upgraded. Meanwhile, heartbeats tell the upgraded ones.
pub async fn secure_cluster(cluster: Arc<Cluster>) {
    // A node is secured only once it has an admin.
    while !cluster.engine.is_secured() {
        tokio::time::sleep(RETRY_DELAY).await;
    }
    wait_until_current(&cluster).await;

    while !cluster.engine.last_applied().is_secured {
        if let Err(error) = cluster.propose(&SchemaChange::Secure, &[]).await {
            tracing::debug!(%error, "cannot tell the other members yet that this node requires credentials");
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }
}

/// Waits until this node has all schema changes of its cluster.
async fn wait_until_current(cluster: &Cluster) {
    while cluster.catch_up().await.is_err() {
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

/// The statements that remove all databases and users.
fn drop_everything(engine: &Engine) -> Vec<Statement> {
    engine.with_schema(|schema| {
        let databases = schema.databases.keys().cloned();
        let users = schema.users.iter().map(|user| user.name.clone());
        databases
            .map(|name| Statement::DropDatabase { name })
            .chain(users.map(|name| Statement::DropUser { name }))
            .collect()
    })
}

async fn run_statements(
    service: &QueryService,
    origin: &str,
    statements: &[Statement],
) -> Result<()> {
    for statement in statements {
        let result = run_statement(service, statement).await;
        result.map_err(|error| FirstStartError::Statement {
            origin: format!("{origin}: {}", describe(statement)),
            error,
        })?;
    }
    Ok(())
}

async fn run_statement(
    service: &QueryService,
    statement: &Statement,
) -> std::result::Result<(), QueryError> {
    let writes_points = matches!(statement, Statement::Select(select) if select.target.is_some());
    if !writes_points && statement_kind(statement).executor != StatementExecutor::Change {
        tracing::info!(
            "first start: skipped, because it changes nothing: {}",
            describe(statement)
        );
        return Ok(());
    }
    let copy = statement.clone();
    service
        .run_blocking(move |service| service.run_internal(&copy))
        .await?;
    tracing::info!("first start: {}", describe(statement));
    Ok(())
}

/// The text of a statement without its secrets.
fn describe(statement: &Statement) -> String {
    redact_urls_in(&statement.to_string())
}
