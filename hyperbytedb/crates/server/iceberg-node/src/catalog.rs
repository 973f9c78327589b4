//! The read-only catalog of the Iceberg tables: which tables a user sees, under which names, and their metadata.
//!
//! Nothing is cached. Each request reads the location, because another node or a command may have exported to it, and
//! checks the privileges after that. A request that spells its names exactly reads only the table list of its own
//! database. Any other request reads the lists of all databases, whether its table is missing or hidden.

mod blocking;
mod namespaces;
mod privileges;

use std::sync::Arc;
use std::time::Duration;

use auth::Identity;
use config::Config;
use iceberg::{CatalogEntry, IcebergError, LoadedTable};
use storage::Engine;

use self::blocking::BlockingCalls;
use self::namespaces::Namespaces;
use self::privileges::ReadPrivileges;
use crate::store::LazyStore;

/// The number of requests that may read the location at once. Others wait.
const MAX_CONCURRENT_READS: usize = 16;
/// Includes the wait. ClickHouse gives up after 30 s.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);

/// Why the catalog cannot answer a request.
#[derive(Debug, thiserror::Error)]
pub enum CatalogError {
    #[error("the Iceberg catalog is off; set iceberg.location to turn it on")]
    Disabled,
    #[error("namespace {0:?} does not exist, or you may not read it")]
    NamespaceNotFound(String),
    #[error("table {table:?} of namespace {namespace:?} does not exist, or you may not read it")]
    TableNotFound { namespace: String, table: String },
    #[error("view {0:?} does not exist: this catalog has only tables")]
    ViewNotFound(String),
    #[error("no response from iceberg.location within {0:?}; try again")]
    Timeout(Duration),
    /// The cause is for admins only, since it may name any database.
    #[error(
        "cannot read the tables in iceberg.location: {}",
        .cause.as_deref().unwrap_or("see the server log for the cause")
    )]
    Unreadable { cause: Option<String> },
}

/// A namespace, with the names of its tables in ascending order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CatalogNamespace {
    pub name: String,
    pub tables: Vec<String>,
}

/// The catalog of one location.
pub struct IcebergCatalog {
    reader: Arc<CatalogReader>,
    calls: BlockingCalls,
}

impl IcebergCatalog {
    /// `None` if `iceberg.location` is empty.
    #[must_use]
    pub fn new(config: &Config, engine: Arc<Engine>) -> Option<Self> {
        (!config.iceberg.location.is_empty()).then(|| Self {
            reader: Arc::new(CatalogReader {
                engine,
                store: LazyStore::new(config),
            }),
            calls: BlockingCalls::new(MAX_CONCURRENT_READS, REQUEST_TIMEOUT),
        })
    }

    /// The namespaces in which `user` may read a table, in ascending order.
    ///
    /// # Errors
    /// When the location cannot be read.
    pub async fn list_namespaces(&self, user: &Identity) -> Result<Vec<String>, CatalogError> {
        self.read(user, |reader, user| {
            Ok(reader.all_namespaces(user)?.listed_names())
        })
        .await
    }

    /// Finds a namespace. If the client has split its name into levels, they must be joined with dots.
    ///
    /// # Errors
    /// When the namespace is missing or hidden, or the location cannot be read.
    pub async fn load_namespace(
        &self,
        user: &Identity,
        name: &str,
    ) -> Result<CatalogNamespace, CatalogError> {
        let not_found = CatalogError::NamespaceNotFound(name.to_string());
        let name = name.to_string();
        let namespace = self.read(user, move |reader, user| {
            match reader.database_namespaces(user, &name)?.namespace(&name) {
                Some(namespace) => Ok(Some(namespace)),
                None => Ok(reader.all_namespaces(user)?.resolve_namespace(&name)),
            }
        });
        namespace.await?.ok_or(not_found)
    }

    /// The current metadata of a table.
    ///
    /// # Errors
    /// When the table is missing or hidden, or the location cannot be read.
    pub async fn load_table(
        &self,
        user: &Identity,
        namespace: &str,
        table: &str,
    ) -> Result<LoadedTable, CatalogError> {
        let namespace = namespace.to_string();
        let table = table.to_string();
        let not_found = CatalogError::TableNotFound {
            namespace: namespace.clone(),
            table: table.clone(),
        };
        let loaded = self.read(user, move |reader, user| {
            match reader.find_table(user, &namespace, &table)? {
                Some(entry) => iceberg::load_table(reader.store.get()?, &entry),
                None => Ok(None),
            }
        });
        loaded.await?.ok_or(not_found)
    }

    async fn read<T: Send + 'static>(
        &self,
        user: &Identity,
        call: impl FnOnce(&CatalogReader, &Identity) -> Result<T, IcebergError> + Send + 'static,
    ) -> Result<T, CatalogError> {
        let reader = self.reader.clone();
        let caller = user.clone();
        let result = self.calls.run(move || call(&reader, &caller)).await?;
        result.map_err(|error| {
            tracing::warn!(%error, "the Iceberg catalog cannot read iceberg.location");
            let cause = user.is_admin().then(|| error.to_string());
            CatalogError::Unreadable { cause }
        })
    }
}

/// The blocking half of the catalog.
struct CatalogReader {
    engine: Arc<Engine>,
    store: LazyStore,
}

impl CatalogReader {
    fn find_table(
        &self,
        user: &Identity,
        namespace: &str,
        table: &str,
    ) -> Result<Option<CatalogEntry>, IcebergError> {
        let namespaces = self.database_namespaces(user, namespace)?;
        if let Some(entry) = namespaces.table(namespace, table) {
            return Ok(Some(entry.clone()));
        }
        let namespaces = self.all_namespaces(user)?;
        Ok(namespaces.resolve_table(namespace, table).cloned())
    }

    fn all_namespaces(&self, user: &Identity) -> Result<Namespaces, IcebergError> {
        let entries = iceberg::list_tables(self.store.get()?)?;
        Ok(Namespaces::new(entries, &self.privileges(user)))
    }

    /// The namespaces of the database that `namespace` names.
    fn database_namespaces(
        &self,
        user: &Identity,
        namespace: &str,
    ) -> Result<Namespaces, IcebergError> {
        let database = namespaces::database_name(namespace);
        let entries = iceberg::list_database_tables(self.store.get()?, database)?;
        Ok(Namespaces::new(entries, &self.privileges(user)))
    }

    fn privileges(&self, user: &Identity) -> ReadPrivileges {
        self.engine.with_schema(|schema| {
            ReadPrivileges::new(&user.refreshed(schema), schema.databases.values())
        })
    }
}
