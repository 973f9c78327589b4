//! Checks that both servers are reachable, reads their versions, and compares their clocks.

use std::time::Duration;

use chrono::DateTime;

use super::question::Question;
use super::{Examination, ExamineError, Side, Stage};
use crate::report::Versions;
use crate::request::{Reply, Request};

/// The header `Date` has whole seconds, and a request takes a while.
const SKEW_MAX: Duration = Duration::from_secs(2);

impl Examination<'_> {
    pub(super) fn reach(&mut self) -> Result<Versions, ExamineError> {
        let ping = Request::get("/ping");
        let mut replies = Vec::new();
        for side in [Side::Old, Side::New] {
            if side == Side::Old && !self.sides.has_old() {
                replies.push(None);
                continue;
            }
            let reply = self.sides.ask(side, &ping)?;
            let reply = reply.map_err(|reason| ExamineError::Unreachable { side, reason })?;
            let ahead =
                seconds(&reply).map(|there| there - self.sides.surroundings.now() / 1_000_000_000);
            replies.push(Some((reply, ahead)));
        }
        // Rejected credentials are one error, not a difference in every later query.
        if self.sides.has_old() {
            self.required_rows(Side::Old, "SHOW DATABASES")?;
        }
        self.required_rows(Side::New, "SHOW DATABASES")?;
        let version = |at: usize| {
            let reply = replies[at].as_ref().map(|(reply, _)| reply);
            reply.map_or_else(String::new, |reply| {
                reply.header("x-influxdb-version").to_string()
            })
        };
        let versions = Versions {
            old: version(0),
            new: version(1),
        };
        if let [Some((_, Some(old))), Some((_, Some(new)))] = replies[..]
            && old.abs_diff(new) > SKEW_MAX.as_secs()
        {
            self.clocks_agree = false;
            self.notes.push(format!(
                "the clocks of the servers differ by {} s: points written without a timestamp get different timestamps",
                old.abs_diff(new)
            ));
        }
        let mut question = Question::new(Stage::Reach, "ping", ping);
        question.expectation = crate::probe::Expectation::of(204);
        question.meaning = "Clients that check the version will not connect.".to_string();
        self.ask_all(vec![question])?;
        Ok(versions)
    }
}

fn seconds(reply: &Reply) -> Option<i64> {
    let date = DateTime::parse_from_rfc2822(reply.header("date")).ok()?;
    Some(date.timestamp())
}
