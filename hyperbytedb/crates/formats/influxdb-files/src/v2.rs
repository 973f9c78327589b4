//! InfluxDB 2.x. Its shards and its `meta.db` are those of 1.x, with a database for each bucket that is named by the
//! bucket's id. Everything else is in a Bolt file, which also holds `meta.db`.

mod records;
#[cfg(test)]
pub(crate) mod tests;

use std::collections::{BTreeMap, HashMap};
use std::fs::{self, File, TryLockError};
use std::io::{BufRead, BufReader, Read};
use std::path::Path;

use flate2::bufread::GzDecoder;
use serde::de::DeserializeOwned;

pub(crate) use self::records::list;
pub use self::records::{
    Action, Authorization, Bucket, Id, Mapping, Organization, Permission, Resource, Role, Secret,
    Task, User,
};
use crate::bolt::{BoltError, BoltFile};
use crate::dataset::{metadata_corrupt, modified_at};
use crate::schema::{self, MetaDb, MetaError};
use crate::{Database, Dataset, Error, RetentionPolicy, directory};

/// The name of the Bolt file in a server's directory.
pub const BOLT_NAME: &str = "influxd.bolt";
/// The policy that holds a bucket's points in `meta.db`.
pub const BUCKET_POLICY: &str = "autogen";
/// The file is read into memory. It usually has a few megabytes.
const MAX_BOLT_BYTES: u64 = 2 << 30;

/// The tables that have no equivalent, each with the name of a row.
const UNUSED_TABLES: [(&str, &str); 3] = [
    ("labelsv1", "label"),
    ("scraperv2", "scraper"),
    ("telegrafv1", "Telegraf configuration"),
];
const SECRETS_TABLE: &str = "secretsv1";
/// Has a row for each organization, with the number of its replication streams as 8 bytes in big-endian order.
const STREAM_COUNTS_TABLE: &str = "replicationsv2";

/// What an InfluxDB 2.x has besides its points. All lists are sorted by id.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Installation {
    pub organizations: Vec<Organization>,
    /// Without the system buckets.
    pub buckets: Vec<Bucket>,
    pub users: Vec<User>,
    pub roles: Vec<Role>,
    pub tokens: Vec<Authorization>,
    /// The users for 1.x clients. The `token` of each is its name.
    pub v1_users: Vec<Authorization>,
    /// The bcrypt hashes of `users` and `v1_users`, by id.
    pub passwords: BTreeMap<Id, String>,
    pub mappings: Vec<Mapping>,
    /// With those that run checks and notification rules.
    pub tasks: Vec<Task>,
    pub secrets: Vec<Secret>,
    /// The number of things of each kind that are not read, such as `label`. No number is 0.
    pub unused: Vec<(&'static str, usize)>,
    pub extras: Extras,
}

/// The rows of a table by their keys. They are not parsed, so that none of them can stop a migration.
pub type JsonRows = BTreeMap<String, Vec<u8>>;

/// What InfluxDB's web interface keeps. The keys are ids.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Extras {
    pub dashboards: JsonRows,
    /// By the id of the dashboard, followed by that of the cell.
    pub views: JsonRows,
    pub variables: JsonRows,
    pub telegraf_configs: JsonRows,
}

/// Messages never quote a value, which may hold a token.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ContentError {
    #[error(transparent)]
    Bolt(#[from] BoltError),
    #[error("the list of shards in it is invalid: {0}")]
    Meta(#[from] MetaError),
    #[error("it lacks the table {0}")]
    MissingTable(&'static str),
    #[error("a row of the table {0} is invalid")]
    InvalidRow(&'static str),
}

/// Reads a Bolt file, which may be compressed.
pub(crate) fn read_file(path: &Path) -> Result<(Installation, MetaDb), Error> {
    let mut file = BufReader::new(File::open(path).map_err(Error::read(path))?);
    let head = file.fill_buf().map_err(Error::read(path))?;
    let mut bytes = Vec::new();
    if head.starts_with(&[0x1f, 0x8b]) {
        let mut content = GzDecoder::new(file).take(MAX_BOLT_BYTES + 1);
        let result = content.read_to_end(&mut bytes);
        result.map_err(metadata_corrupt(path))?;
    } else {
        let result = file.take(MAX_BOLT_BYTES + 1).read_to_end(&mut bytes);
        result.map_err(Error::read(path))?;
    }
    if bytes.len() as u64 > MAX_BOLT_BYTES {
        let path = path.to_path_buf();
        return Err(Error::BoltTooLarge { path });
    }
    parse(&bytes).map_err(metadata_corrupt(path))
}

pub(crate) fn parse(bytes: &[u8]) -> Result<(Installation, MetaDb), ContentError> {
    const META_TABLE: &str = "v1_tsm1_metadata";
    let file = BoltFile::open(bytes)?;
    let mut installation = Installation {
        organizations: records(&file, "organizationsv1")?,
        buckets: records(&file, "bucketsv1")?,
        users: records(&file, "usersv1")?,
        roles: records(&file, "userresourcemappingsv1")?,
        tokens: records(&file, "authorizationsv1")?,
        v1_users: records(&file, "legacy/authorizationsv1")?,
        mappings: records(&file, "dbrpv1")?,
        tasks: records(&file, "tasksv1")?,
        ..Installation::default()
    };
    installation.buckets.retain(|bucket| !bucket.is_system());
    for row in file.table(SECRETS_TABLE)?.into_iter().flatten() {
        let secret = Secret::parse(row.key, row.value);
        installation
            .secrets
            .push(secret.ok_or(ContentError::InvalidRow(SECRETS_TABLE))?);
    }
    for table in ["userspasswordv1", "legacy/authorizationPasswordv1"] {
        for row in rows(&file, table)? {
            let entry = Id::parse(row.key).zip(String::from_utf8(row.value.to_vec()).ok());
            let (id, hash) = entry.ok_or(ContentError::InvalidRow(table))?;
            installation.passwords.insert(id, hash);
        }
    }
    // The flag in a mapping's own row is not cleared when another one becomes the default.
    let defaults = rows(&file, "dbrpdefaultv1")?;
    for mapping in &mut installation.mappings {
        let key = format!("{}{}", mapping.organization, mapping.database);
        let index = defaults.binary_search_by_key(&key.as_bytes(), |row| row.key);
        mapping.is_default =
            index.is_ok_and(|index| Id::parse(defaults[index].value) == Some(mapping.id));
    }
    installation.unused = count_unused(&file)?;
    installation.extras = Extras::read(&file)?;
    let meta = rows(&file, META_TABLE)?;
    let meta = meta.iter().find(|row| row.key == b"meta.db");
    let meta = schema::read(meta.ok_or(ContentError::InvalidRow(META_TABLE))?.value)?;
    Ok((installation, meta))
}

fn count_unused(file: &BoltFile<'_>) -> Result<Vec<(&'static str, usize)>, BoltError> {
    let mut counts = Vec::new();
    for (table, name) in UNUSED_TABLES {
        counts.push((name, file.table(table)?.map_or(0, |rows| rows.len())));
    }
    let rows = file.table(STREAM_COUNTS_TABLE)?.into_iter().flatten();
    let streams =
        rows.filter_map(|row| usize::try_from(u64::from_be_bytes(row.value.try_into().ok()?)).ok());
    counts.push(("replication stream", streams.fold(0, usize::saturating_add)));
    counts.retain(|(_, count)| *count > 0);
    Ok(counts)
}

impl Extras {
    fn read(file: &BoltFile<'_>) -> Result<Self, BoltError> {
        let table = |name| -> Result<JsonRows, BoltError> {
            let rows = file.table(name)?.into_iter().flatten();
            Ok(rows
                .map(|row| {
                    (
                        String::from_utf8_lossy(row.key).into_owned(),
                        row.value.to_vec(),
                    )
                })
                .collect())
        };
        Ok(Self {
            dashboards: table("dashboardsv2")?,
            views: table("dashboardcellviewsv1")?,
            variables: table("variablesv1")?,
            telegraf_configs: table("telegrafv1")?,
        })
    }
}

/// Every release of 2.x creates these tables at its first start, so a missing one is corruption.
fn rows<'a>(
    file: &BoltFile<'a>,
    table: &'static str,
) -> Result<Vec<crate::bolt::Row<'a>>, ContentError> {
    file.table(table)?.ok_or(ContentError::MissingTable(table))
}

fn records<T: DeserializeOwned>(
    file: &BoltFile<'_>,
    table: &'static str,
) -> Result<Vec<T>, ContentError> {
    let values = rows(file, table)?.into_iter().map(|row| row.value);
    values
        .map(|value| serde_json::from_slice(value).map_err(|_| ContentError::InvalidRow(table)))
        .collect()
}

/// Reads the Bolt file and finds the shards of a server's directories.
pub(crate) fn open_directory(bolt: &Path, data: &Path, wal: &Path) -> Result<Dataset, Error> {
    let (installation, meta) = read_file(bolt)?;
    let changed_at = modified_at(&fs::metadata(bolt).map_err(Error::read(bolt))?);
    let dataset = directory::find_dataset(bolt, meta, changed_at, data, wal)?;
    // The lock ends with the file, long before a server that is starting would give up waiting for it.
    let lock = File::open(bolt)
        .map_err(Error::read(bolt))?
        .try_lock_shared();
    let is_locked = matches!(lock, Err(TryLockError::WouldBlock));
    Ok(Dataset {
        is_locked,
        installation: Some(installation),
        ..dataset
    })
}

impl Dataset {
    /// Replaces the databases that are named by bucket ids: each bucket in `places` becomes a database's retention
    /// policy. A database's default policy is its first one in `places`. All other buckets are left out.
    pub fn place_buckets(&mut self, places: &[(&Bucket, String, String)]) {
        let stored = std::mem::take(&mut self.schema.databases).into_iter();
        let mut stored: HashMap<String, Vec<RetentionPolicy>> = stored
            .map(|database| (database.name, database.policies))
            .collect();

        let mut databases = BTreeMap::new();
        let mut names = HashMap::new();
        for (bucket, database, policy) in places {
            let id = bucket.id.to_string();
            let mut policies = stored.remove(&id).into_iter().flatten();
            let options = policies.find(|policy| policy.name == BUCKET_POLICY);
            let entry = databases.entry(database).or_insert_with(|| Database {
                name: database.clone(),
                default_policy: policy.clone(),
                policies: Vec::new(),
                continuous_queries: Vec::new(),
            });

            entry.policies.push(RetentionPolicy {
                name: policy.clone(),
                duration: bucket.retention_ns,
                shard_duration: options.map_or(0, |options| options.shard_duration),
                replication: 1,
                future_write_limit: None,
                past_write_limit: None,
                subscriptions: Vec::new(),
            });
            names.insert(id, (database.clone(), policy.clone()));
        }

        self.schema.databases = databases.into_values().collect();

        self.shards.retain_mut(|shard| {
            let Some(place) = names.get(&shard.database) else {
                return false;
            };
            (shard.database, shard.policy) = place.clone();
            true
        });

        let incomplete = self.incomplete_policies.iter();
        self.incomplete_policies = incomplete
            .filter_map(|(id, _)| names.get(id).cloned())
            .collect();
    }
}
