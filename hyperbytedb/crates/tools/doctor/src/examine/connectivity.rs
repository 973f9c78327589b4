//! Checks that both servers are reachable, reads their versions, and compares their clocks.

use std::time::Duration;

use chrono::DateTime;

use super::check::QueryCheck;
use super::{Examination, ExamineError, Side, Stage};
use crate::report::ServerVersions;
use crate::request::{Request, Response};
use crate::verdict::is_v2_version;

/// Allows for request latency and for the one-second resolution of the `Date` header.
const MAX_CLOCK_SKEW: Duration = Duration::from_secs(2);

impl Examination<'_> {
    pub(super) fn check_connectivity(&mut self) -> Result<ServerVersions, ExamineError> {
        let ping = Request::get("/ping");
        let mut responses = Vec::new();
        for side in [Side::Old, Side::New] {
            if side == Side::Old && !self.servers.has_old() {
                responses.push(None);
                continue;
            }
            let response = self.servers.send(side, &ping)?;
            let response = response.map_err(|reason| ExamineError::Unreachable { side, reason })?;
            let clock_offset = server_time_seconds(&response)
                .map(|server_time| server_time - self.servers.environment.now() / 1_000_000_000);
            responses.push(Some((response, clock_offset)));
        }

        // Fail early on rejected credentials, instead of reporting a difference for every later query.
        if self.servers.has_old() {
            self.query_required_rows(Side::Old, "SHOW DATABASES")?;
        }
        self.query_required_rows(Side::New, "SHOW DATABASES")?;

        let version = |index: usize| {
            let response = responses[index].as_ref().map(|(response, _)| response);
            response.map_or_else(String::new, |response| {
                response.header("x-influxdb-version").to_string()
            })
        };
        let versions = ServerVersions {
            old: version(0),
            new: version(1),
        };

        if versions.old.starts_with("1.") && is_v2_version(&versions.new) {
            self.notes.push(
                "the node reports a version of 2.x, which clients of 1.x may refuse: turn server.report_v2_version off \
                 unless clients of 2.x need it"
                    .to_string(),
            );
        }

        if let [Some((_, Some(old))), Some((_, Some(new)))] = responses[..]
            && old.abs_diff(new) > MAX_CLOCK_SKEW.as_secs()
        {
            self.clocks_agree = false;
            self.notes.push(format!(
                "the clocks of the servers differ by {} s: points written without a timestamp get different timestamps",
                old.abs_diff(new)
            ));
        }

        let mut check = QueryCheck::new(Stage::Connectivity, "ping", ping);
        check.expectation = crate::probe::Expectation::from_status(204);
        check.impact = "Clients that check the version will not connect.".to_string();
        self.run_checks(vec![check])?;
        Ok(versions)
    }
}

fn server_time_seconds(response: &Response) -> Option<i64> {
    let date = DateTime::parse_from_rfc2822(response.header("date")).ok()?;
    Some(date.timestamp())
}
