//! Checks that both servers are reachable, reads their versions, and compares their clocks.

use std::time::Duration;

use chrono::DateTime;

use super::check::QueryCheck;
use super::{Examination, ExamineError, Side, Stage};
use crate::report::ServerVersions;
use crate::request::{Reply, Request};

/// Allows for request latency and for the one-second resolution of the `Date` header.
const MAX_CLOCK_SKEW: Duration = Duration::from_secs(2);

impl Examination<'_> {
    pub(super) fn check_connectivity(&mut self) -> Result<ServerVersions, ExamineError> {
        let ping = Request::get("/ping");
        let mut replies = Vec::new();
        for side in [Side::Old, Side::New] {
            if side == Side::Old && !self.servers.has_old() {
                replies.push(None);
                continue;
            }
            let reply = self.servers.send(side, &ping)?;
            let reply = reply.map_err(|reason| ExamineError::Unreachable { side, reason })?;
            let clock_offset = server_time_seconds(&reply)
                .map(|server_time| server_time - self.servers.environment.now() / 1_000_000_000);
            replies.push(Some((reply, clock_offset)));
        }
        // Rejected credentials are one error, not a difference in every later query.
        if self.servers.has_old() {
            self.query_required_rows(Side::Old, "SHOW DATABASES")?;
        }
        self.query_required_rows(Side::New, "SHOW DATABASES")?;
        let version = |index: usize| {
            let reply = replies[index].as_ref().map(|(reply, _)| reply);
            reply.map_or_else(String::new, |reply| {
                reply.header("x-influxdb-version").to_string()
            })
        };
        let versions = ServerVersions {
            old: version(0),
            new: version(1),
        };
        if let [Some((_, Some(old))), Some((_, Some(new)))] = replies[..]
            && old.abs_diff(new) > MAX_CLOCK_SKEW.as_secs()
        {
            self.clocks_agree = false;
            self.notes.push(format!(
                "the clocks of the servers differ by {} s: points written without a timestamp get different timestamps",
                old.abs_diff(new)
            ));
        }
        let mut check = QueryCheck::new(Stage::Reach, "ping", ping);
        check.expectation = crate::probe::Expectation::from_status(204);
        check.impact = "Clients that check the version will not connect.".to_string();
        self.run_checks(vec![check])?;
        Ok(versions)
    }
}

fn server_time_seconds(reply: &Reply) -> Option<i64> {
    let date = DateTime::parse_from_rfc2822(reply.header("date")).ok()?;
    Some(date.timestamp())
}
