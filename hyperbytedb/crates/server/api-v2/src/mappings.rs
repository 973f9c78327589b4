//! `dbrps`: the names under which clients of 1.x reach buckets. A bucket's own names count as a virtual mapping with the
//! bucket's id.
//!
//! A mapping decides where the points go that others write under a name, so changing one needs more than the right on
//! mappings: see [`require_mapping_rights`] and [`require_right_to_unused_name`].

use api_types::{MappingBody, MappingList, MappingResponse};
use auth::{Identity, generate_id};
use services::statements::check_name;
use storage::{
    Action, Bucket, Database, Mapping, OrganizationChange, OrganizationError, ResourceId,
    ResourceType, Schema,
};

use crate::buckets::{self, require_bucket_access};
use crate::organization::check_organization_parameters;
use crate::request::{check_length, non_empty};
use crate::{
    ApiError, ApiRequest, ApiResponse, ErrorCode, Management, check_organization, parse_id,
};

/// A stored or a virtual mapping. `is_default` says whether it is the default in effect.
struct MappingEntry<'a> {
    mapping: Mapping,
    bucket: Bucket<'a>,
    is_virtual: bool,
}

/// All stored mappings, and a virtual one for each bucket unless a stored one has the same names.
fn entries(schema: &Schema) -> impl Iterator<Item = MappingEntry<'_>> {
    let stored = schema
        .mappings()
        .map(|(mapping, bucket)| (mapping.clone(), bucket, false));
    let listed = schema
        .buckets()
        .filter(|bucket| system_databases::has_buckets(&bucket.database.name));
    let implicit = listed.filter_map(|bucket| {
        let mapping = Mapping {
            id: bucket.id(),
            database: bucket.database.name.clone(),
            policy: bucket.policy.name.clone(),
            is_default: false,
            bucket: bucket.id(),
        };
        let is_hidden = schema
            .mappings_for_database(&mapping.database)
            .any(|(other, _)| other.policy == mapping.policy);
        (!is_hidden).then_some((mapping, bucket, true))
    });
    stored
        .chain(implicit)
        .map(|(mut mapping, bucket, is_virtual)| {
            mapping.is_default = auth::default_policy_name(&mapping.database, schema)
                == Some(mapping.policy.as_str());
            MappingEntry {
                mapping,
                bucket,
                is_virtual,
            }
        })
}

fn find(id: ResourceId, schema: &Schema) -> Result<MappingEntry<'_>, ApiError> {
    let entry = entries(schema).find(|entry| entry.mapping.id == id);
    Ok(entry.ok_or(OrganizationError::MappingNotFound)?)
}

impl MappingEntry<'_> {
    fn to_json(&self, schema: &Schema) -> api_types::Mapping {
        api_types::Mapping {
            id: self.mapping.id.to_string(),
            database: self.mapping.database.clone(),
            retention_policy: self.mapping.policy.clone(),
            is_default: self.mapping.is_default,
            is_virtual: self.is_virtual,
            org_id: schema.organization.id().to_string(),
            bucket_id: self.mapping.bucket.to_string(),
        }
    }
}

pub(crate) fn list(node: &Management, request: &ApiRequest) -> Result<ApiResponse, ApiError> {
    let id = request.id_parameter("id")?;
    let bucket = request.id_parameter("bucketID")?;
    let database = request.parameter("db");
    let policy = request.parameter("rp");
    let is_default = request.flag("default")?;
    node.read(request, |schema, identity| {
        check_organization_parameters(request, schema)?;
        let selected = entries(schema).filter(|entry| {
            let mapping = &entry.mapping;
            identity.can_use_bucket(Action::Read, &entry.bucket)
                && id.is_none_or(|id| id == mapping.id)
                && bucket.is_none_or(|id| id == mapping.bucket)
                && database.is_none_or(|name| name == mapping.database)
                && policy.is_none_or(|name| name == mapping.policy)
                && is_default.is_none_or(|is_default| is_default == mapping.is_default)
        });
        let content = selected.map(|entry| entry.to_json(schema)).collect();
        Ok(ApiResponse::ok(MappingList { content }))
    })
}

pub(crate) fn get(
    node: &Management,
    request: &ApiRequest,
    id: ResourceId,
) -> Result<ApiResponse, ApiError> {
    node.read(request, |schema, identity| {
        let entry = find(id, schema)?;
        require_bucket_access(identity, Action::Read, &entry.bucket)?;
        Ok(ApiResponse::ok(MappingResponse {
            content: entry.to_json(schema),
        }))
    })
}

pub(crate) fn create(node: &Management, request: &ApiRequest) -> Result<ApiResponse, ApiError> {
    let body: MappingBody = request.json()?;
    let mut mapping = Mapping {
        id: generate_id(),
        database: valid_name("database", body.database.as_ref())?,
        policy: valid_name("retention_policy", body.retention_policy.as_ref())?,
        is_default: body.is_default.unwrap_or(false),
        bucket: parse_id(body.bucket_id.as_deref().unwrap_or_default())?,
    };
    let organization = non_empty(body.org_id.as_ref()).or(non_empty(body.org.as_ref()));
    node.engine.with_schema(|schema| {
        mapping.is_default |= becomes_default(&mapping.database, schema);
        check_organization(&schema.organization, organization)
    })?;
    Ok(ApiResponse::created(put(node, request, mapping)?))
}

/// As in InfluxDB, the first mapping of a name is its default. But a database of InfluxQL keeps its default policy, as
/// the clients of 1.x that write to it expect.
fn becomes_default(name: &str, schema: &Schema) -> bool {
    let database = schema.databases.get(name);
    schema.mappings_for_database(name).next().is_none()
        && database.is_none_or(Database::began_as_bucket)
}

pub(crate) fn update(
    node: &Management,
    request: &ApiRequest,
    id: ResourceId,
) -> Result<ApiResponse, ApiError> {
    let mut mapping = find_for_update(node, request, id)?;
    let body: MappingBody = request.json()?;
    if body.retention_policy.is_some() {
        mapping.policy = valid_name("retention_policy", body.retention_policy.as_ref())?;
    }
    mapping.is_default = body.is_default.unwrap_or(mapping.is_default);
    Ok(ApiResponse::ok(MappingResponse {
        content: put(node, request, mapping)?,
    }))
}

pub(crate) fn delete(
    node: &Management,
    request: &ApiRequest,
    id: ResourceId,
) -> Result<ApiResponse, ApiError> {
    let mapping = find_for_update(node, request, id)?;
    node.apply(
        OrganizationChange::DropMapping(mapping.id),
        &request.actor(),
    )?;
    Ok(ApiResponse::no_content())
}

fn valid_name(member: &str, name: Option<&String>) -> Result<String, ApiError> {
    check_length(member, name)?;
    let name = name.filter(|name| check_name(name).is_ok());
    name.cloned()
        .ok_or_else(|| ApiError::invalid(format!("{member} is missing or is not a valid name")))
}

/// Finds a stored mapping that the sender may change.
fn find_for_update(
    node: &Management,
    request: &ApiRequest,
    id: ResourceId,
) -> Result<Mapping, ApiError> {
    let now_ns = node.engine.now_ns();
    node.read(request, |schema, identity| {
        let entry = find(id, schema)?;
        require_mapping_rights(&entry.mapping, identity, schema, now_ns)?;
        if entry.is_virtual {
            return Err(ApiError::invalid(
                "a virtual mapping follows the name of its bucket: change the bucket",
            ));
        }
        Ok(entry.mapping)
    })
}

/// Checks the sender's rights, stores a new or changed mapping, and returns its JSON.
fn put(
    node: &Management,
    request: &ApiRequest,
    mut mapping: Mapping,
) -> Result<api_types::Mapping, ApiError> {
    let id = mapping.id;
    let now_ns = node.engine.now_ns();
    node.read(request, |schema, identity| {
        // The default is stored, so that it stays when other mappings are added.
        mapping.is_default |= schema.resolve_names(&mapping.database, None).is_none();
        require_mapping_rights(&mapping, identity, schema, now_ns)?;
        if schema.databases.contains_key(&mapping.database) {
            return Ok(());
        }
        require_right_to_unused_name(&mapping.database, identity)
    })?;
    node.apply(OrganizationChange::PutMapping(mapping), &request.actor())?;
    node.engine
        .with_schema(|schema| Ok(find(id, schema)?.to_json(schema)))
}

/// Checks the right to map a name that no database has. The mapping receives the points of a database that gets that
/// name later. Whoever may create buckets could take the name anyway.
fn require_right_to_unused_name(name: &str, identity: &Identity) -> Result<(), ApiError> {
    if identity.can_manage(Action::Write, ResourceType::Buckets, None) {
        return Ok(());
    }
    let message = format!(
        "the name {name:?} would have a mapping but no database: that requires the right to create buckets"
    );
    Err(ApiError::new(ErrorCode::Unauthorized, message))
}

/// Checks the right to write the mapping's bucket. A mapping can also divert the points that others write under its
/// database name. Whoever changes one must therefore have all rights on the other buckets under that name.
fn require_mapping_rights(
    mapping: &Mapping,
    identity: &Identity,
    schema: &Schema,
    now_ns: i64,
) -> Result<(), ApiError> {
    require_bucket_access(
        identity,
        Action::Write,
        &buckets::find(mapping.bucket, schema)?,
    )?;
    let database = schema.write_target(&mapping.database, now_ns).ok();
    let mapped = schema
        .mappings_for_database(&mapping.database)
        .map(|(_, bucket)| bucket);
    let mut others = database
        .into_iter()
        .flat_map(|database| database.buckets())
        .chain(mapped);
    let has_all = others.all(|other| {
        other.id() == mapping.bucket
            || identity.can_use_bucket(Action::Read, &other)
                && identity.can_use_bucket(Action::Write, &other)
    });
    if has_all {
        return Ok(());
    }
    let message = format!(
        "the name {:?} also leads to other buckets: mapping it requires the right to read and write them",
        mapping.database
    );
    Err(ApiError::new(ErrorCode::Unauthorized, message))
}
