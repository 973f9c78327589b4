//! The read-only Iceberg REST catalog below `/iceberg/v1`, as specified by Iceberg's `rest-catalog-open-api.yaml`.

mod error_model;
mod resource;

use auth::{Forbidden, Identity};
use hyper::{Method, StatusCode};
use iceberg_node::{CatalogError, IcebergCatalog};
use serde_json::{Value, json};

pub use self::error_model::rewrite_error;
use self::resource::Resource;
use super::common::error::HttpError;
use super::common::request::HttpRequest;
use super::common::response::{self, HttpResponse};
use super::route_table;

/// Newer clients call nothing else. Older ones also ask for views.
const ENDPOINTS: [&str; 6] = [
    "GET /v1/{prefix}/namespaces",
    "GET /v1/{prefix}/namespaces/{namespace}",
    "HEAD /v1/{prefix}/namespaces/{namespace}",
    "GET /v1/{prefix}/namespaces/{namespace}/tables",
    "GET /v1/{prefix}/namespaces/{namespace}/tables/{table}",
    "HEAD /v1/{prefix}/namespaces/{namespace}/tables/{table}",
];

/// Handles `GET` and `HEAD`. `catalog` is `None` without `iceberg.location`.
///
/// # Errors
/// When the catalog is off, the node has no admin yet, or the path is not one of the catalog's.
pub async fn handle(
    catalog: Option<&IcebergCatalog>,
    request: &HttpRequest,
) -> Result<HttpResponse, HttpError> {
    if request.identity == Identity::Anonymous {
        return Err(Forbidden::NoAdmin.into());
    }
    let catalog = catalog.ok_or(CatalogError::Disabled)?;
    let path = route_table::id_segment(request.uri.path());
    let (resource, alternative) = Resource::parse(path, &request.headers)?;
    let mut result = read(catalog, request, resource).await;
    if let Some(alternative) = alternative
        && let Err(CatalogError::NamespaceNotFound(_) | CatalogError::TableNotFound { .. }) = result
    {
        result = read(catalog, request, alternative).await;
    }
    Ok(match result {
        Ok(_) if request.method == Method::HEAD => response::no_content(),
        Ok(body) => response::json(StatusCode::OK, &body),
        Err(error) => error_model::catalog_error_response(error),
    })
}

async fn read(
    catalog: &IcebergCatalog,
    request: &HttpRequest,
    resource: Resource,
) -> Result<Value, CatalogError> {
    let user = &request.identity;
    Ok(match resource {
        Resource::Config => json!({
            "defaults": {},
            // Older Java clients ignore `endpoints`, and would post a report after each scan.
            "overrides": {"rest-metrics-reporting-enabled": "false"},
            "endpoints": ENDPOINTS,
        }),
        // Namespaces are not nested. Clients ask this of every namespace, so the parent is not looked up.
        Resource::Namespaces if request.parameters.get("parent").is_some() => {
            json!({"namespaces": []})
        }
        Resource::Namespaces => {
            let names = catalog.list_namespaces(user).await?;
            let levels: Vec<_> = names.into_iter().map(|name| [name]).collect();
            json!({"namespaces": levels})
        }
        Resource::Namespace(name) => {
            let namespace = catalog.load_namespace(user, &name).await?;
            json!({"namespace": [namespace.name], "properties": {}})
        }
        Resource::Tables(name) => {
            let namespace = catalog.load_namespace(user, &name).await?;
            let identifier = |table| json!({"namespace": [namespace.name], "name": table});
            let identifiers: Vec<_> = namespace.tables.iter().map(identifier).collect();
            json!({"identifiers": identifiers})
        }
        Resource::Table { namespace, table } => {
            let loaded = catalog.load_table(user, &namespace, &table).await?;
            // `config` is where other catalogs hand out keys for the bucket. The node's keys can write, too.
            let mut body = json!({"metadata-location": loaded.metadata_location, "config": {}});
            body["metadata"] = loaded.metadata;
            body
        }
        Resource::Views(name) => {
            catalog.load_namespace(user, &name).await?;
            json!({"identifiers": []})
        }
        Resource::View(name) => return Err(CatalogError::ViewNotFound(name)),
    })
}
