//! Chooses the version of InfluxDB that a response reports. Some clients choose their protocol by it.
//!
//! The choice follows from the form of the credentials alone, so that a public route does not tell whether they are valid.

use auth::{Credentials, session_key};
use http_server::layers::{IdentifyLayer, V2_VERSION, VERSION};
use hyper::HeaderMap;

use super::request::RequestParameters;

/// Which requests get the version of 2.x.
#[derive(Debug, Clone, Copy)]
pub struct VersionRule {
    /// The key `server.report_v2_version`.
    reports_v2: bool,
}

impl VersionRule {
    #[must_use]
    pub fn new(server: &config::Server) -> Self {
        Self {
            reports_v2: server.report_v2_version,
        }
    }

    /// The layer that adds the version's header, among others, to each response.
    #[must_use]
    pub fn identify_layer(self) -> IdentifyLayer {
        if !self.reports_v2 {
            return IdentifyLayer::new(|_, _| VERSION);
        }

        IdentifyLayer::new(|query, headers| {
            v2_unless_password(&RequestParameters::from_query_string(query), headers)
        })
    }

    /// The version in the response to a request.
    #[must_use]
    pub fn choose(self, parameters: &RequestParameters, headers: &HeaderMap) -> &'static str {
        if self.reports_v2 {
            v2_unless_password(parameters, headers)
        } else {
            VERSION
        }
    }

    /// The version that `/ping` reports. A client that shows itself to be one of 2.x gets that version on any node.
    /// Clients of 1.x may send a token too, as a password or with `Bearer`.
    #[must_use]
    pub fn choose_for_ping(
        self,
        parameters: &RequestParameters,
        headers: &HeaderMap,
    ) -> &'static str {
        let is_v2_client = match Credentials::from_headers(headers) {
            Some(credentials) => matches!(credentials, Credentials::Token(_)),
            None => session_key(headers).is_some(),
        };

        if is_v2_client {
            v2_unless_password(parameters, headers)
        } else {
            self.choose(parameters, headers)
        }
    }
}

fn v2_unless_password(parameters: &RequestParameters, headers: &HeaderMap) -> &'static str {
    let has_password = parameters.get("p").is_some()
        || matches!(
            Credentials::from_headers(headers),
            Some(Credentials::Password { .. })
        );

    if has_password { VERSION } else { V2_VERSION }
}
