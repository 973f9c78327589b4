//! The routes, each with the right that it needs.
//!
//! Handlers add only the checks that depend on stored objects: a response has only what the sender may read, and
//! nobody passes on a right that they lack.

use storage::{Action, ResourceId, ResourceType};

use self::RequiredRight::{Admin, Create, Nothing, Password, Read, ReadAll, Write};
use crate::users::Role;
use crate::{
    ApiError, ApiRequest, ApiResponse, ErrorCode, Management, authorizations, buckets, dashboards,
    logins, mappings, organization, parse_id, passwords, remotes, replications, secrets, tasks,
    users,
};

/// What the sender must be allowed to do.
#[derive(Clone, Copy)]
enum RequiredRight {
    /// No right. Except for the set-up, the route changes nothing, and its response leaves out what the sender may not
    /// read.
    Nothing,
    /// Know the current password of one's own user, which the handler checks.
    Password,
    /// Read the resource with the first id in the path.
    Read(ResourceType),
    /// Read resources of this type, not just a single one.
    ReadAll(ResourceType),
    /// Change the resource with the first id in the path.
    Write(ResourceType),
    /// Write resources of this type, not just a single one.
    Create(ResourceType),
    /// Be an admin. Whoever manages streams can send any bucket anywhere, so no permission is enough.
    Admin,
}

/// Serves a route. It gets one id for each `*` in the route's path.
type Handler = fn(&Management, &ApiRequest, &[ResourceId]) -> Result<ApiResponse, ApiError>;

/// The method, the path with `*` for each id and `?` for a name, the right and the handler of each route.
#[rustfmt::skip]
const ROUTES: &[(&str, &str, RequiredRight, Handler)] = {
    use ResourceType::{Authorizations, Buckets, Dashboards, Dbrp, Orgs, Secrets, Tasks, Users};
    &[
        ("GET", "setup", Nothing, |node, _, _| Ok(organization::setup_status(node))),
        // The one change that needs no right. It is refused once there is an admin.
        ("POST", "setup", Nothing, |node, request, _| organization::set_up(node, request)),
        ("GET", "me", Nothing, |node, request, _| organization::me(node, request)),
        ("PUT", "me/password", Password, |node, request, _| passwords::change_own(node, request)),
        ("GET", "resources", Nothing, |_, _, _| Ok(organization::resource_types())),
        ("GET", "labels", Nothing, |node, request, _| organization::list_labels(node, request)),
        ("GET", "orgs", Nothing, |node, request, _| organization::list(node, request)),
        ("GET", "orgs/*", Nothing, |node, request, ids| organization::get(node, request, ids[0])),
        ("PATCH", "orgs/*", Write(Orgs), |node, request, ids| organization::update(node, request, ids[0])),
        ("GET", "orgs/*/members", Nothing, |node, request, ids| users::list_role(node, request, ids[0], Role::Member)),
        ("POST", "orgs/*/members", Write(Orgs), |node, request, ids| users::add_role(node, request, ids[0], Role::Member)),
        ("DELETE", "orgs/*/members/*", Write(Orgs), |node, request, ids| users::remove_role(node, request, ids[0], ids[1], Role::Member)),
        ("GET", "orgs/*/owners", Nothing, |node, request, ids| users::list_role(node, request, ids[0], Role::Owner)),
        ("POST", "orgs/*/owners", Write(Orgs), |node, request, ids| users::add_role(node, request, ids[0], Role::Owner)),
        ("DELETE", "orgs/*/owners/*", Write(Orgs), |node, request, ids| users::remove_role(node, request, ids[0], ids[1], Role::Owner)),
        ("GET", "orgs/*/secrets", ReadAll(Secrets), |node, _, ids| secrets::list(node, ids[0])),
        ("PATCH", "orgs/*/secrets", Create(Secrets), |node, request, ids| secrets::put(node, request, ids[0])),
        ("POST", "orgs/*/secrets/delete", Create(Secrets), |node, request, ids| secrets::delete_listed(node, request, ids[0])),
        ("DELETE", "orgs/*/secrets/?", Create(Secrets), |node, request, ids| secrets::delete(node, request, ids[0])),
        ("GET", "users", Nothing, |node, request, _| users::list(node, request)),
        ("POST", "users", Create(Users), |node, request, _| users::create(node, request)),
        ("GET", "users/*", Nothing, |node, request, ids| users::get(node, request, ids[0])),
        ("DELETE", "users/*", Write(Users), |node, request, ids| users::delete(node, request, ids[0])),
        ("POST", "users/*/password", Write(Users), |node, request, ids| users::set_password(node, request, ids[0])),
        ("GET", "buckets", Nothing, |node, request, _| buckets::list(node, request)),
        ("POST", "buckets", Create(Buckets), |node, request, _| buckets::create(node, request)),
        ("GET", "buckets/*", Nothing, |node, request, ids| buckets::get(node, request, ids[0])),
        ("PATCH", "buckets/*", Write(Buckets), |node, request, ids| buckets::update(node, request, ids[0])),
        ("DELETE", "buckets/*", Write(Buckets), |node, request, ids| buckets::delete(node, request, ids[0])),
        ("GET", "buckets/*/labels", Nothing, |node, request, ids| buckets::list_labels(node, request, ids[0])),
        ("GET", "authorizations", Nothing, |node, request, _| authorizations::list(node, request)),
        ("POST", "authorizations", Create(Authorizations), |node, request, _| authorizations::create(node, request)),
        ("GET", "authorizations/*", Read(Authorizations), |node, request, ids| authorizations::get(node, request, ids[0])),
        ("PATCH", "authorizations/*", Write(Authorizations), |node, request, ids| authorizations::update(node, request, ids[0])),
        ("DELETE", "authorizations/*", Write(Authorizations), |node, request, ids| authorizations::delete(node, request, ids[0])),
        ("GET", "legacy/authorizations", Nothing, |node, request, _| logins::list(node, request)),
        ("POST", "legacy/authorizations", Create(Authorizations), |node, request, _| logins::create(node, request)),
        ("GET", "legacy/authorizations/*", Read(Authorizations), |node, request, ids| logins::get(node, request, ids[0])),
        ("PATCH", "legacy/authorizations/*", Write(Authorizations), |node, request, ids| logins::update(node, request, ids[0])),
        ("DELETE", "legacy/authorizations/*", Write(Authorizations), |node, request, ids| logins::delete(node, request, ids[0])),
        ("POST", "legacy/authorizations/*/password", Write(Authorizations), |node, request, ids| logins::set_password(node, request, ids[0])),
        ("GET", "dbrps", Nothing, |node, request, _| mappings::list(node, request)),
        ("POST", "dbrps", Create(Dbrp), |node, request, _| mappings::create(node, request)),
        ("GET", "dbrps/*", Nothing, |node, request, ids| mappings::get(node, request, ids[0])),
        ("PATCH", "dbrps/*", Write(Dbrp), |node, request, ids| mappings::update(node, request, ids[0])),
        ("DELETE", "dbrps/*", Write(Dbrp), |node, request, ids| mappings::delete(node, request, ids[0])),
        ("GET", "remotes", Admin, |node, request, _| remotes::list(node, request)),
        ("POST", "remotes", Admin, |node, request, _| remotes::create(node, request)),
        ("GET", "remotes/*", Admin, |node, _, ids| remotes::get(node, ids[0])),
        ("PATCH", "remotes/*", Admin, |node, request, ids| remotes::update(node, request, ids[0])),
        ("DELETE", "remotes/*", Admin, |node, request, ids| remotes::delete(node, request, ids[0])),
        ("GET", "replications", Admin, |node, request, _| replications::list(node, request)),
        ("POST", "replications", Admin, |node, request, _| replications::create(node, request)),
        ("GET", "replications/*", Admin, |node, _, ids| replications::get(node, ids[0])),
        ("PATCH", "replications/*", Admin, |node, request, ids| replications::update(node, request, ids[0])),
        ("DELETE", "replications/*", Admin, |node, request, ids| replications::delete(node, request, ids[0])),
        ("POST", "replications/*/validate", Admin, |node, _, ids| replications::validate_stored(node, ids[0])),
        ("GET", "tasks", Nothing, |node, request, _| tasks::list(&node.tasks, request)),
        ("POST", "tasks", Create(Tasks), |node, request, _| tasks::create(&node.tasks, request)),
        ("GET", "tasks/origins", Nothing, |node, request, _| tasks::list_origins(&node.tasks, request)),
        ("GET", "tasks/*", Read(Tasks), |node, request, ids| tasks::get(&node.tasks, request, ids[0])),
        ("PATCH", "tasks/*", Write(Tasks), |node, request, ids| tasks::update(&node.tasks, request, ids[0])),
        ("DELETE", "tasks/*", Write(Tasks), |node, request, ids| tasks::delete(&node.tasks, request, ids[0])),
        ("GET", "tasks/*/logs", Read(Tasks), |node, request, ids| tasks::logs(&node.tasks, request, ids[0], None)),
        ("GET", "tasks/*/runs", Read(Tasks), |node, request, ids| tasks::list_runs(&node.tasks, request, ids[0])),
        ("POST", "tasks/*/runs", Write(Tasks), |node, request, ids| tasks::request_run(&node.tasks, request, ids[0])),
        ("GET", "tasks/*/runs/*", Read(Tasks), |node, request, ids| tasks::get_run(&node.tasks, request, ids[0], ids[1])),
        ("DELETE", "tasks/*/runs/*", Write(Tasks), |node, request, ids| tasks::cancel_run(&node.tasks, request, ids[0], ids[1])),
        ("GET", "tasks/*/runs/*/logs", Read(Tasks), |node, request, ids| tasks::logs(&node.tasks, request, ids[0], Some(ids[1]))),
        ("POST", "tasks/*/runs/*/retry", Write(Tasks), |node, request, ids| tasks::retry_run(&node.tasks, request, ids[0], ids[1])),
        ("GET", "dashboards", Nothing, |node, request, _| dashboards::list(node, request)),
        ("POST", "dashboards", Create(Dashboards), |node, request, _| dashboards::create(node, request)),
        ("POST", "dashboards/import", Create(Dashboards), |node, request, _| dashboards::import(node, request)),
        ("GET", "dashboards/variables", Nothing, |node, request, _| dashboards::list_variables(node, request)),
        ("GET", "dashboards/*", Read(Dashboards), |node, request, ids| dashboards::get(node, request, ids[0])),
        ("PUT", "dashboards/*", Write(Dashboards), |node, request, ids| dashboards::replace(node, request, ids[0])),
        ("DELETE", "dashboards/*", Write(Dashboards), |node, request, ids| dashboards::delete(node, request, ids[0])),
        ("GET", "dashboards/*/template", Read(Dashboards), |node, _, ids| dashboards::template(node, ids[0])),
        ("PUT", "dashboards/*/migrated", Create(Dashboards), |node, request, ids| dashboards::store_migrated(node, request, ids[0])),
    ]
};

/// The segments that stand for ids, if a path matches a pattern.
fn match_path<'a>(pattern: &str, path: &'a str) -> Option<Vec<&'a str>> {
    let mut segments = path.split('/');
    let mut ids = Vec::new();
    for expected in pattern.split('/') {
        match segments.next()? {
            id if expected == "*" => ids.push(id),
            segment if segment == expected || expected == "?" => {}
            _ => return None,
        }
    }
    segments.next().is_none().then_some(ids)
}

/// Finds the route of a request, checks its right and calls its handler.
pub(crate) fn serve(node: &Management, request: &ApiRequest) -> Result<ApiResponse, ApiError> {
    let mut error = ApiError::new(ErrorCode::NotFound, "path not found");
    for &(method, pattern, right, handler) in ROUTES {
        let Some(ids) = match_path(pattern, &request.path) else {
            continue;
        };
        if request.method != method {
            error = ApiError::new(ErrorCode::MethodNotAllowed, "method not allowed");
            continue;
        }
        let ids: Vec<ResourceId> = ids.into_iter().map(parse_id).collect::<Result<_, _>>()?;
        match right {
            Nothing | Password => {}
            Admin if request.identity.is_admin() => {}
            Admin => {
                return Err(ApiError::new(
                    ErrorCode::Unauthorized,
                    "remotes and replications require an admin or an operator token",
                ));
            }
            Read(resource) => request.require(Action::Read, resource, Some(ids[0]))?,
            ReadAll(resource) => request.require(Action::Read, resource, None)?,
            Write(resource) => request.require(Action::Write, resource, Some(ids[0]))?,
            Create(resource) => request.require(Action::Write, resource, None)?,
        }
        return handler(node, request, &ids);
    }
    Err(error)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_change_but_the_setup_and_the_own_password_needs_the_right_to_write() {
        for &(method, pattern, right, _) in ROUTES.iter().filter(|route| !matches!(route.2, Admin))
        {
            if matches!(right, Password) {
                assert_eq!((method, pattern), ("PUT", "me/password"));
                continue;
            }
            let needs_write = matches!(right, Write(_) | Create(_));
            assert_eq!(
                needs_write,
                method != "GET" && pattern != "setup",
                "{method} {pattern}"
            );
            assert!(
                pattern.contains('*') || matches!(right, Nothing | Create(_)),
                "{pattern}"
            );
        }
    }
}
