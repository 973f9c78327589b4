//! Logs the requests for a change that are refused for lack of a right. InfluxQL logs its refused statements itself.

use change_log::{Actor, log_refusal};
use hyper::Method;
use storage::Engine;

use super::common::error::HttpError;
use super::common::request::RequestParameters;
use super::route_table::{self, ClusterOperation, RouteAction};

/// The parameters that say what a request is about. Any other may be a secret.
const LOGGED_PARAMETERS: [&str; 4] = ["bucket", "bucketID", "db", "database"];

/// A request that has failed.
pub struct FailedRequest<'a> {
    pub method: &'a Method,
    pub path: &'a str,
    pub parameters: &'a RequestParameters,
    pub actor: Actor,
}

impl FailedRequest<'_> {
    pub fn log_if_refused(&self, error: &HttpError, engine: &Engine) {
        if !error.is_missing_right() || !self.is_change() {
            return;
        }

        let targets = LOGGED_PARAMETERS
            .iter()
            .filter_map(|name| Some(format!("{name}={}", self.parameters.get(name)?)));
        let words: Vec<String> = [self.method.to_string(), self.path.to_string()]
            .into_iter()
            .chain(targets)
            .collect();
        log_refusal(&words.join(" "), &self.actor, engine);
    }

    fn is_change(&self) -> bool {
        route_table::find(self.path).is_some_and(|route| match route.action {
            RouteAction::Export => true,
            RouteAction::DeleteV2
            | RouteAction::BucketsV2
            | RouteAction::BucketV2
            | RouteAction::Management
            | RouteAction::Backup
            | RouteAction::Repair
            | RouteAction::Cluster(ClusterOperation::AcceptLoss)
            | RouteAction::Correct
            | RouteAction::Migration => self.method != Method::GET,
            _ => false,
        })
    }
}
