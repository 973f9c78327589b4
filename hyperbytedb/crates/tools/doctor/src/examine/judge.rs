//! Decides whether a pair of responses proves anything. Two equal errors or two empty results match, but they do not
//! show that a query works on the new server.

use serde_json::Value;

use super::check::QueryCheck;
use super::{RequestFailure, Side};
use crate::difference::{Difference, DifferenceKind};
use crate::document::{ResponseBody, Series};
use crate::request::{Request, Response};
use crate::verdict::{Verdict, compare};

/// `old` is `None` if there is no old server; the new one is then checked against the check's expectation.
pub fn judge(
    check: &QueryCheck,
    old: Option<&Result<Response, RequestFailure>>,
    new: &Result<Response, RequestFailure>,
) -> Verdict {
    match (old, new) {
        (_, Err(reason @ RequestFailure::WriteBlocked)) => Verdict::Skipped(reason.to_string()),
        (Some(Ok(old)), Ok(new)) => {
            let verdict = compare(&check.request, old, new);
            refine_verdict(check, verdict, &[(Side::Old, old), (Side::New, new)])
        }
        (None, Ok(new)) => {
            let mismatch = check.expectation.find_mismatch(new);
            let verdict =
                mismatch.map_or(Verdict::Same, |mismatch| Verdict::Differs(vec![mismatch]));
            refine_verdict(check, verdict, &[(Side::New, new)])
        }
        (Some(Err(_)), Err(_)) => Verdict::BothFailed,
        (Some(Err(_)), Ok(_)) => Verdict::Unstable,
        (old, Err(reason)) => {
            let old = old.and_then(|old| old.as_ref().ok());
            let status = old.map_or(Value::Null, |old| old.status.into());
            let reason = format!("no response: {reason}").into();
            Verdict::Differs(vec![Difference::new(
                DifferenceKind::Status,
                "status",
                status,
                reason,
            )])
        }
    }
}

/// Overrides the verdict if the responses prove nothing: access was denied, every server failed, or all were empty.
fn refine_verdict(
    check: &QueryCheck,
    verdict: Verdict,
    responses: &[(Side, &Response)],
) -> Verdict {
    let errors: Vec<Option<String>> = responses
        .iter()
        .map(|(_, response)| error_message(response))
        .collect();
    let denied = responses
        .iter()
        .zip(&errors)
        .find_map(|((side, response), error)| {
            access_denied_verdict(*side, response.status, error.as_deref()?)
        });
    if let Some(denied) = denied
        && !matches!(verdict, Verdict::Harmless(_))
    {
        return denied;
    }
    let all_failed = errors.iter().all(Option::is_some) && !check.expectation.is_error();
    let request = &check.request;
    match verdict {
        Verdict::Differs(differences)
            if !(all_failed && differences.iter().all(is_error_text_difference)) =>
        {
            Verdict::Differs(differences)
        }
        _ if all_failed => {
            Verdict::Refused(errors.into_iter().flatten().next().unwrap_or_default())
        }
        _ if responses
            .iter()
            .all(|(_, response)| is_empty(request, response)) =>
        {
            Verdict::Empty
        }
        verdict => verdict,
    }
}

/// Returns true if both servers failed at the same statement, only with different messages or statuses.
fn is_error_text_difference(difference: &Difference) -> bool {
    let both_failed = !difference.old.is_null() && !difference.new.is_null();
    matches!(
        difference.kind,
        DifferenceKind::Error | DifferenceKind::Status
    ) && both_failed
}

/// Returns the verdict if a server denied access to the user that `doctor` logged in as. The verdict's message is the
/// same for every query, so that the report shows a single problem.
pub fn access_denied_verdict(side: Side, status: u16, message: &str) -> Option<Verdict> {
    // Both servers also return 403 for requests that nobody may send, such as Flux where it is turned off.
    let is_denied = status == 401 || status == 403 && message.contains("authoriz");
    let option = match side {
        Side::Old => "--from-user",
        Side::New => "--user",
    };
    is_denied.then(|| {
        Verdict::Refused(format!(
            "the {side} server denied access; specify an admin user with {option}"
        ))
    })
}

/// The error of a request, or of its first statement that failed.
pub fn error_message(response: &Response) -> Option<String> {
    match ResponseBody::parse(response) {
        ResponseBody::Error(error) => Some(error),
        ResponseBody::Results(results) => results.into_iter().find_map(|result| result.error),
        _ => (response.status >= 400).then(|| format!("HTTP status {}", response.status)),
    }
}

/// Returns true if a query succeeded and returned nothing but timestamps and nulls.
fn is_empty(request: &Request, response: &Response) -> bool {
    let has_values = |series: &Series| {
        let time_columns = usize::from(series.columns.first().is_some_and(|name| name == "time"));
        let mut cells = series
            .values
            .iter()
            .flat_map(|row| row.iter().skip(time_columns));
        cells.any(|cell| !cell.is_null())
    };
    let is_query = request.statements().is_some() && request.is_read_only();
    is_query
        && response.status == 200
        && match ResponseBody::parse(response) {
            ResponseBody::Empty => true,
            ResponseBody::Results(results) => results
                .iter()
                .all(|result| result.error.is_none() && !result.series.iter().any(has_values)),
            _ => false,
        }
}
