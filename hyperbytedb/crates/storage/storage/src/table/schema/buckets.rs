//! Finds buckets by their ids, by their names, and by the names of 1.x that mappings give them.

use std::collections::HashMap;

use super::Schema;
use crate::catalog::bucket::Bucket;
use crate::catalog::database::Database;
use crate::catalog::organization::Mapping;
use crate::catalog::permission::ResourceId;
use crate::catalog::record::TableName;
use crate::catalog::stream::{Remote, Stream};

/// The names of the database and the policy of each bucket. Entries of dropped buckets linger, so lookups check the id.
#[derive(Default)]
pub(super) struct BucketIndex {
    names: HashMap<ResourceId, (String, String)>,
    len_after_prune: usize,
}

impl Schema {
    /// Adds the buckets of a database that is about to be added or replaced.
    pub(super) fn index_buckets(&mut self, database: &Database) {
        if self.bucket_index.names.len() > 2 * self.bucket_index.len_after_prune {
            let mut names = std::mem::take(&mut self.bucket_index.names);
            names.retain(|id, names| self.indexed_bucket(*id, names).is_some());
            self.bucket_index = BucketIndex {
                len_after_prune: names.len(),
                names,
            };
        }
        for bucket in database.buckets() {
            let names = (database.name.clone(), bucket.policy.name.clone());
            self.bucket_index.names.insert(bucket.id(), names);
        }
    }

    fn indexed_bucket(
        &self,
        id: ResourceId,
        (database, policy): &(String, String),
    ) -> Option<Bucket<'_>> {
        let bucket = self.databases.get(database)?.bucket(Some(policy));
        bucket.filter(|bucket| bucket.id() == id)
    }

    /// All buckets, sorted by database.
    pub fn buckets(&self) -> impl Iterator<Item = Bucket<'_>> {
        self.databases.values().flat_map(Database::buckets)
    }

    #[must_use]
    pub fn bucket_by_id(&self, id: ResourceId) -> Option<Bucket<'_>> {
        self.indexed_bucket(id, self.bucket_index.names.get(&id)?)
    }

    /// Finds `database/policy`, or the default policy of `database`.
    #[must_use]
    pub fn bucket_by_name(&self, name: &str) -> Option<Bucket<'_>> {
        let (database, policy) = name.split_once('/').unwrap_or((name, ""));
        self.databases.get(database)?.bucket(Some(policy))
    }

    /// Finds a bucket by its id or its name. The id comes first, so that no name can divert requests for an id.
    #[must_use]
    pub fn bucket(&self, id_or_name: &str) -> Option<Bucket<'_>> {
        let by_id = ResourceId::parse(id_or_name).and_then(|id| self.bucket_by_id(id));
        by_id.or_else(|| self.bucket_by_name(id_or_name))
    }

    /// Returns false if there is certainly no mapping.
    #[must_use]
    pub fn may_have_mappings(&self) -> bool {
        !self.organization.mappings.is_empty()
    }

    /// All replication streams with their buckets.
    pub fn streams(&self) -> impl Iterator<Item = (&Stream, Bucket<'_>)> {
        let streams = self
            .organization
            .streams
            .iter()
            .flat_map(|all| all.streams.values());
        streams.filter_map(|stream| Some((stream, self.bucket_by_id(stream.definition.bucket)?)))
    }

    pub fn remotes(&self) -> impl Iterator<Item = &Remote> {
        self.organization
            .streams
            .iter()
            .flat_map(|all| all.remotes.values())
    }

    /// The streams that copy a table, which is given by its stored name.
    pub(crate) fn streams_for_table<'a>(
        &'a self,
        table: &'a TableName,
    ) -> impl Iterator<Item = &'a Stream> {
        let has_table = |bucket: &Bucket<'_>| {
            bucket.database.stored_name() == table.database && bucket.policy.name == table.policy
        };
        self.streams()
            .filter(move |(_, bucket)| has_table(bucket))
            .map(|(stream, _)| stream)
    }

    /// All mappings with their buckets, sorted by database.
    pub fn mappings(&self) -> impl Iterator<Item = (&Mapping, Bucket<'_>)> {
        let mappings = self.organization.mappings.values().flatten();
        mappings.filter_map(|mapping| Some((mapping, self.bucket_by_id(mapping.bucket)?)))
    }

    /// The mappings that use a database name, with their buckets.
    pub fn mappings_for_database<'a>(
        &'a self,
        database: &str,
    ) -> impl Iterator<Item = (&'a Mapping, Bucket<'a>)> + use<'a> {
        let mappings = self.organization.mappings.get(database);
        let mappings = mappings.into_iter().flatten();
        mappings.filter_map(|mapping| Some((mapping, self.bucket_by_id(mapping.bucket)?)))
    }

    /// The bucket that a client of 1.x means by a database and a policy; no policy or an empty one means the default.
    ///
    /// As in InfluxDB, a mapping takes precedence over a policy with the same names. Agents create their database
    /// whenever they start, which must not divert their points from the mapped bucket.
    #[must_use]
    pub fn resolve_names(&self, database: &str, policy: Option<&str>) -> Option<Bucket<'_>> {
        let policy = policy.filter(|policy| !policy.is_empty());
        let mapped = self.mappings_for_database(database).find(|(mapping, _)| {
            policy.map_or(mapping.is_default, |policy| mapping.policy == policy)
        });
        if let Some((_, bucket)) = mapped {
            return Some(bucket);
        }
        let record = self.databases.get(database);
        match (record.and_then(|record| record.bucket(policy)), policy) {
            // A mapping may hide the default policy.
            (Some(default), None) => self.resolve_names(database, Some(&default.policy.name)),
            (None, None) => self
                .mappings_for_database(database)
                .next()
                .map(|(_, bucket)| bucket),
            (bucket, Some(_)) => bucket,
        }
    }
}
