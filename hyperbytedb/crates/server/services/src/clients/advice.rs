//! Says what a client's problem is, and what its owner can change.

use influxql::quote_ident;
use plumbing::shell::{shell_flag, shell_quote};
use points::calendar::MINUTE_NS;
use points::duration::format_go_duration;
use points::{FieldType, Precision};
use storage::{RejectionKind, TypeConflict};

use super::problem::Measurements;
use super::{Destination, LastProblem, LineFault, Problem, Protocol, Sender, SenderLogin};

/// A correction moves only the points that arrive in this range, the years 2001 to 2096. Points in other wrong units stay.
const CORRECTED_RANGE_SECS: [i64; 2] = [1_000_000_000, 4_000_000_000];

/// A problem in words.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Explanation {
    /// A fixed name, for programs.
    pub kind: &'static str,
    pub cause: String,
    pub advice: String,
    /// The command to which the end of the advice refers.
    pub command: Option<String>,
}

impl Explanation {
    fn new(kind: &'static str, cause: impl Into<String>, advice: impl Into<String>) -> Self {
        Self {
            kind,
            cause: cause.into(),
            advice: advice.into(),
            command: None,
        }
    }
}

#[must_use]
#[expect(
    clippy::too_many_lines,
    reason = "in one match, a new problem cannot compile without its texts"
)]
pub fn explain(sender: &Sender<'_>, last: &LastProblem) -> Explanation {
    let destination = last.destination.as_ref();

    match &last.problem {
        Problem::MissingRight => missing_right(sender, destination),
        Problem::UserLacksRight { user } => user_lacks_right(user, destination),
        Problem::NotDefaultPolicy { policy } => not_default_policy(policy, sender, destination),
        Problem::Malformed(fault) => malformed(*fault, sender.protocol),
        Problem::TypeConflict(conflict) => type_conflict(conflict),
        Problem::Rejected(kind) => rejection(*kind, destination, sender.protocol),
        Problem::WrongUnit {
            given,
            fitting,
            measurements,
            is_stored,
        } => {
            let mut explanation = wrong_unit(*given, *fitting, *is_stored, sender.protocol);
            if let (true, Some(destination)) = (is_stored, destination) {
                let factor = fitting.nanoseconds() / given.nanoseconds();
                advise_correction(&mut explanation, destination, measurements, factor);
            }
            explanation
        }
        Problem::TimeOutOfRange { fitting } => Explanation::new(
            "wrong_precision",
            "A timestamp is too large for the precision with which it was sent, so its line was rejected.",
            match fitting {
                Some(fitting) => precision_advice(*fitting, sender.protocol),
                None => "Set the precision to the unit of the timestamps. The present has 10 digits in seconds, 13 in \
                         milliseconds, 16 in microseconds and 19 in nanoseconds."
                    .to_string(),
            },
        ),
        Problem::TimesAhead { lead_ns } => Explanation::new(
            "times_ahead",
            format!(
                "Points were stored with times up to {} in the future, where most queries do not look.",
                format_go_duration(lead_ns.saturating_add(MINUTE_NS / 2) / MINUTE_NS * MINUTE_NS)
            ),
            "Check the clocks of the client and of the node, and that the client sends its times in UTC. If the points are a \
             forecast, nothing is wrong.",
        ),
        Problem::MissingCredentials => Explanation::new(
            "missing_credentials",
            "The client sends no credentials, or none that the node can read.",
            "Give the client a token, or both a user and a password. A token is sent as `Authorization: Token …`.",
        ),
        Problem::WrongPassword => Explanation::new(
            "wrong_password",
            "The user does not exist, or the password is wrong.",
            "Enter the user and the password in the client again. If its password is a token, that token may have been revoked.",
        ),
        Problem::UnknownToken => Explanation::new(
            "unknown_token",
            "The token is wrong, has been revoked, or was deleted with its user. Or the client's session has ended.",
            "Create a token with the right to write, on the console's Tokens page, and enter all of it in the client.",
        ),
        Problem::InactiveToken => Explanation::new(
            "inactive_token",
            "The token is inactive.",
            "Give the client another token. Or find the inactive one on the console's Tokens page, and activate it with \
             `hyperbytedb influx auth active --id ID`.",
        ),
        Problem::ForeignOrigin => Explanation::new(
            "origin",
            "The request seems to come from a web page, and the node does not trust that page.",
            "If the page is yours, add its origin to server.allowed_origins.",
        ),
        Problem::UnknownDatabase => Explanation::new(
            "unknown_database",
            "The client names no database or bucket that exists.",
            "Correct the name in the client, where upper and lower case matter, or create the database.",
        ),
        Problem::UnknownPolicy => Explanation::new(
            "unknown_policy",
            "The database exists, but not the retention policy to which the client writes.",
            "Correct or remove the name of the policy in the client's settings, or create the policy.",
        ),
        Problem::RenamedDatabase => Explanation::new(
            "renamed_database",
            "The database has been renamed, and the client uses its old name.",
            "Enter the new name in the client.",
        ),
        Problem::UnknownPrecision => Explanation::new(
            "unknown_precision",
            "The route does not know the client's precision.",
            "Use ns, ms or s. Microseconds are u on /write, and us on the other routes.",
        ),
        Problem::Parameters => Explanation::new(
            "parameters",
            "A parameter in the request's URL is invalid.",
            "Send the same request with curl, whose response names the parameter.",
        ),
        Problem::BodyFormat => Explanation::new(
            "body_format",
            "The body is incomplete, or does not have the format that its headers announce.",
            "Check the headers Content-Length, Content-Encoding and Content-Type, and the client's connection.",
        ),
        Problem::BodyTooLarge => Explanation::new(
            "body_too_large",
            "The body of a request is too large.",
            "Let the client send smaller batches, or raise server.max_body_size_bytes. If you have set \
             server.max_decompressed_body_size_bytes, that limits a compressed body too.",
        ),
        Problem::TooManyPoints => Explanation::new(
            "too_many_points",
            "A request has too many points.",
            "Let the client send smaller batches, or raise server.max_points_per_request.",
        ),
        Problem::WrongPort => Explanation::new(
            "wrong_port",
            "The client speaks HTTP to a listener for Graphite.",
            "Enter the node's HTTP port in the client, which is 8086 by default.",
        ),
        Problem::RateLimit => Explanation::new(
            "rate_limit",
            "The node gets more requests than its rate limit allows.",
            "Let the clients send larger batches less often, or raise rate_limit.max_requests_per_second.",
        ),
        Problem::ListenerBehind => Explanation::new(
            "unavailable",
            "Points were dropped, because the node could not store them as fast as they arrived.",
            "Run `hyperbytedb health`. If the node is healthy, raise batch_pending in the listener's section.",
        ),
        Problem::DiskFull => Explanation::new(
            "disk_full",
            "The node's disk is nearly full, so it refuses all writes.",
            "Free some space, as docs/repair/troubleshooting.md describes. The console's Storage page shows what takes it.",
        ),
        Problem::Unavailable => Explanation::new(
            "unavailable",
            "The node could not take or confirm a write, because it was overloaded or could not reach its cluster.",
            "Most clients try again by themselves. If it goes on, run `hyperbytedb health`.",
        ),
        Problem::Other => Explanation::new(
            "other",
            "The node has refused a write.",
            "The response to the client says why. Also look into the node's log.",
        ),
    }
}

fn missing_right(sender: &Sender<'_>, destination: Option<&Destination>) -> Explanation {
    let explanation = |cause: &str, advice: &str| Explanation::new("missing_right", cause, advice);

    match (&sender.login, destination) {
        (SenderLogin::User(name), Some(destination)) => Explanation {
            command: Some(grant_command(name, destination)),
            ..explanation(
                "The user may not write to this database.",
                "Give the client another user, or let this one read and write there with this command.",
            )
        },
        (SenderLogin::Token(_), _) => explanation(
            "The token may not write to this bucket.",
            "The rights of a token cannot be changed. Create one with the right to write, on the console's Tokens page, and \
             enter it in the client.",
        ),
        _ => explanation(
            "The client may not write to this database.",
            "Give it a token or a user with the right to write there. If the node has no administrator yet, create one first.",
        ),
    }
}

fn query_command(statement: &str) -> String {
    format!("hyperbytedb query {}", shell_quote(statement))
}

fn grant_command(user: &str, destination: &Destination) -> String {
    query_command(&format!(
        "GRANT ALL ON {} TO {}",
        quote_ident(&destination.database),
        quote_ident(user)
    ))
}

fn user_lacks_right(user: &str, destination: Option<&Destination>) -> Explanation {
    Explanation {
        command: destination.map(|destination| grant_command(user, destination)),
        ..Explanation::new(
            "missing_right",
            format!(
                "The token may do no more than its user {user:?}, who no longer may write to this database."
            ),
            "Give the client a token of another user, or let this user read and write there with this command.",
        )
    }
}

fn not_default_policy(
    policy: &str,
    sender: &Sender<'_>,
    destination: Option<&Destination>,
) -> Explanation {
    let setting = match sender.protocol {
        Protocol::V2 | Protocol::V3 => format!("Enter the bucket \"{}/{policy}\"", sender.database),
        _ => format!("Enter the retention policy {policy:?}"),
    };
    let make_default = |destination: &Destination| {
        query_command(&format!(
            "ALTER RETENTION POLICY {} ON {} DEFAULT",
            quote_ident(policy),
            quote_ident(&destination.database)
        ))
    };

    Explanation {
        command: destination.map(make_default),
        ..Explanation::new(
            "missing_right",
            format!(
                "The client writes to the default retention policy, but its token is for {policy:?}, which is not the default."
            ),
            format!(
                "{setting} in the client, or give it a token for the default policy. This command instead makes {policy:?} the \
                 default, for all clients and queries that name no policy."
            ),
        )
    }
}

fn malformed(fault: LineFault, protocol: Protocol) -> Explanation {
    let (cause, advice) = match (fault, protocol) {
        (LineFault::TooLong, _) => (
            "A line, or its measurement with its tags, is too long.",
            "Check that each line ends with a line break, and store long texts in fields instead of tags.",
        ),
        (_, Protocol::Graphite) => (
            "A line cannot be parsed, because it does not have the form of Graphite's text protocol.",
            "A line is like `hall.temperature 21.5`, with an optional time in seconds. The node's log has the details, after \
             \"input skipped\".",
        ),
        (_, Protocol::Collectd) => (
            "The listener cannot read the client's input, or does not accept its signature.",
            "Check that the client speaks this listener's protocol. The node's log has the details, after \"input skipped\".",
        ),
        (LineFault::TimeKey, _) => (
            "A point was rejected, because a tag or its only field is called time.",
            "Give it another name, or send the time as the timestamp at the end of the line.",
        ),
        (LineFault::Form, _) => (
            "A line cannot be parsed, because it does not have the form of line protocol.",
            "A line is like `air,room=hall value=21.5`. No tag may be empty, and a space or a comma within a name or a tag's \
             value needs a backslash before it.",
        ),
        (LineFault::Value, _) => (
            "A line cannot be parsed, because the value of a field is missing or invalid.",
            "A text needs double quotes, as in `state=\"on\"`. A number has a decimal point and no unit, and cannot be NaN. \
             Without a token, an unsigned integer such as 21u needs write.unsigned_integers.",
        ),
        (LineFault::Timestamp, _) => (
            "A line cannot be parsed, because what follows its fields is not a timestamp.",
            "A timestamp is a whole number, without a fraction. Separate the fields by commas without spaces, and end a line \
             with a line feed alone.",
        ),
        (LineFault::Encoding, _) => (
            "A line cannot be parsed, because a name or a tag is not UTF-8.",
            "Let the client encode its texts as UTF-8. The cause is often a character such as °.",
        ),
    };
    Explanation::new("malformed_lines", cause, advice)
}

fn type_conflict(conflict: &TypeConflict) -> Explanation {
    let TypeConflict {
        measurement,
        field,
        incoming,
        existing,
    } = conflict;
    let example = match existing {
        FieldType::Float => "21.0",
        FieldType::Integer => "21i",
        FieldType::Unsigned => "21u",
        FieldType::Boolean => "true",
        FieldType::String => "\"text\"",
    };

    Explanation::new(
        "type_conflict",
        format!(
            "The field {field:?} of the measurement {measurement:?} has the type {existing}, and points with the type \
             {incoming} were rejected."
        ),
        format!(
            "Let the client send the type {existing}, which is {example} in line protocol, or send these values in another \
             field. If the stored type is the mistake, change it on the console's Schema page."
        ),
    )
}

fn rejection(
    kind: RejectionKind,
    destination: Option<&Destination>,
    protocol: Protocol,
) -> Explanation {
    let policy = destination.map_or("the retention policy".to_string(), |destination| {
        format!("the retention policy {:?}", destination.policy)
    });
    let limit = |what: &str, advice: &str| {
        Explanation::new(
            "limit",
            format!("Points were rejected, because {what}."),
            advice,
        )
    };

    match kind {
        RejectionKind::Expired => {
            let duration = destination.map_or("its duration".to_string(), |destination| {
                format_go_duration(destination.duration_ns)
            });
            Explanation::new(
                "expired_points",
                format!(
                    "Points were rejected, because {policy} keeps no points that are older than {duration}."
                ),
                "Check the client's clock and its precision. If the points really are that old, write them to a longer policy.",
            )
        }
        RejectionKind::OutsideWriteWindow => limit(
            &format!("their times lie outside the PAST LIMIT or the FUTURE LIMIT of {policy}"),
            "Check the client's clock and its precision, or change the limits with ALTER RETENTION POLICY.",
        ),
        RejectionKind::OldName => limit(
            "their measurement has been renamed",
            "Enter the new name of the measurement in the client.",
        ),
        RejectionKind::TypeConflict => limit(
            "a field has another type",
            "Compare the client's values with SHOW FIELD KEYS.",
        ),
        RejectionKind::StringTooLong => limit(
            "a text in a field is too long",
            "Let the client shorten its texts.",
        ),
        RejectionKind::InvalidSpecialCode => limit(
            "the field __special__ is reserved for Prometheus's stale markers, NaN and infinity",
            "Give the field another name in the client.",
        ),
        RejectionKind::MeasurementLimit => limit(
            "the database has reached its limit of measurements",
            "Keep ids out of the names of measurements, or raise cardinality.max_measurements_per_database.",
        ),
        // Prometheus cannot make a label a field.
        RejectionKind::SeriesLimit if protocol == Protocol::Prometheus => limit(
            "the database has reached its limit of series",
            "Shorten the retention, drop metrics with write_relabel_configs in Prometheus, or raise \
             cardinality.max_series_per_database.",
        ),
        RejectionKind::TagValueLimit if protocol == Protocol::Prometheus => limit(
            "a label has reached its limit of values",
            "Shorten the retention, or raise cardinality.max_tag_values_per_measurement. If you remove that setting, \
             Prometheus's series have no such limit.",
        ),
        RejectionKind::SeriesMemoryLimit if protocol == Protocol::Prometheus => limit(
            "the node's series have filled their memory",
            "Shorten the retention, drop metrics with write_relabel_configs in Prometheus, or raise \
             cardinality.series_memory_max_mb if the machine has memory to spare.",
        ),
        RejectionKind::SeriesMemoryLimit => limit(
            "the node's series have filled their memory",
            "Find the tag with the most values on the console's Cardinality page, make it a field, and drop its series. Or \
             raise cardinality.series_memory_max_mb if the machine has memory to spare.",
        ),
        RejectionKind::SeriesLimit => limit(
            "the database has reached its limit of series",
            "Find the tag with the most values on the console's Cardinality page, and make it a field, or raise \
             cardinality.max_series_per_database.",
        ),
        RejectionKind::TagValueLimit => limit(
            "a tag has reached its limit of values",
            "Find the tag on the console's Cardinality page, and make it a field, or raise \
             cardinality.max_tag_values_per_measurement.",
        ),
    }
}

fn unit_name(unit: Precision) -> &'static str {
    match unit {
        Precision::Nanosecond => "nanoseconds",
        Precision::Microsecond => "microseconds",
        Precision::Millisecond => "milliseconds",
        Precision::Second => "seconds",
        Precision::Minute => "minutes",
        Precision::Hour => "hours",
    }
}

fn precision_advice(fitting: Precision, protocol: Protocol) -> String {
    let value = match fitting {
        Precision::Nanosecond if protocol == Protocol::V1 => "n",
        Precision::Nanosecond => "ns",
        Precision::Microsecond if matches!(protocol, Protocol::V1 | Protocol::Udp) => "u",
        Precision::Microsecond => "us",
        Precision::Millisecond => "ms",
        Precision::Second => "s",
        Precision::Minute => "m",
        Precision::Hour => "h",
    };

    match protocol {
        Protocol::V1 | Protocol::V2 | Protocol::V3 => {
            format!("Set precision={value} in the client.")
        }
        Protocol::Udp => format!(
            "Set precision = \"{value}\" in the node's section [[udp]] and restart the node, if all senders of this listener \
             use {}. Otherwise let this sender use the listener's unit, or leave out its timestamps.",
            unit_name(fitting)
        ),
        Protocol::Prometheus => {
            "Let the client send milliseconds, as remote write requires.".to_string()
        }
        Protocol::Graphite | Protocol::Collectd => "Let the client send seconds.".to_string(),
    }
}

fn wrong_unit(
    given: Precision,
    fitting: Precision,
    is_stored: bool,
    protocol: Protocol,
) -> Explanation {
    let outcome = if is_stored {
        "were stored in 1970"
    } else {
        "lie in 1970, and the retention policy has rejected them"
    };

    Explanation::new(
        "wrong_precision",
        format!(
            "The client sends its timestamps in {}, but they are read as {}, so its points {outcome}.",
            unit_name(fitting),
            unit_name(given)
        ),
        precision_advice(fitting, protocol),
    )
}

/// Adds the command that moves the stored points.
fn advise_correction(
    explanation: &mut Explanation,
    destination: &Destination,
    measurements: &Measurements,
    factor: i64,
) {
    let policy = quote_ident(&destination.policy);
    let sources = if measurements.has_others {
        vec![format!("{policy}./.*/")]
    } else {
        measurements
            .names
            .iter()
            .map(|name| format!("{policy}.{}", quote_ident(name)))
            .collect()
    };

    explanation.command = Some(correction(destination, &sources.join(", "), factor));
    explanation.advice.push_str(
        " Then move the stored points. This command shows a preview, and moves them when you add --apply moved.undo.",
    );
    if measurements.has_others {
        explanation.advice.push_str(
            " The list cannot name all measurements of this client, so the command takes every measurement of the policy.",
        );
    }
}

/// The command that multiplies the times of the misplaced points in `sources` by `factor`.
fn correction(destination: &Destination, sources: &str, factor: i64) -> String {
    let [start_secs, end_secs] = CORRECTED_RANGE_SECS.map(|time| time / factor);
    let statement = format!(
        "UPDATE {sources} SET time = time * {factor} WHERE time >= {start_secs}s AND time < {end_secs}s"
    );

    format!(
        "hyperbytedb correct {} {}",
        shell_flag("db", &destination.database),
        shell_quote(&statement)
    )
}
