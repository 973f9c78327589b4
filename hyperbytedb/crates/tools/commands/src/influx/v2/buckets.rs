//! `bucket` and `v1 dbrp`.

use api_types::{
    Bucket, BucketBody, BucketList, Mapping, MappingBody, MappingList, MappingResponse,
    RetentionRule, RuleType,
};
use client::output::print;
use points::duration::{DurationSyntax, parse_go_duration};
use storage::{DEFAULT_POLICY, PolicyName};

use super::Result;
use super::call::{Call, checked_id, with_query};
use super::command::{CREATE, Command, DELETE, Flag, LIST, UPDATE, V1, Word};
use super::output::Layout;
use crate::go_flags::FlagError;

pub(super) const BUCKETS: &str = "/api/v2/buckets";
pub(super) const MAPPINGS: &str = "/api/v2/dbrps";

const DURATION_SYNTAX: DurationSyntax = DurationSyntax {
    microsecond_units: &["us"],
    has_signed_terms: true,
};

pub(super) const BUCKET_WORD: Word = &["bucket"];
const DBRP: Word = &["dbrp"];

const RETENTION_FLAG: Flag = Flag::value(
    "retention",
    "DURATION",
    "how long points are kept, such as 30d; 0 is forever",
)
.or(&["r"]);
const SHARD_FLAG: Flag = Flag::value(
    "shard-group-duration",
    "DURATION",
    "the duration of its shard groups",
);

#[rustfmt::skip]
pub(super) const COMMANDS: &[Command] = &[
    Command {
        words: &[BUCKET_WORD, CREATE],
        help: "Create a bucket",
        operands: None,
        flags: &[
            Flag::name("the name of the bucket").with_variable("INFLUX_BUCKET_NAME"),
            Flag::description(),
            RETENTION_FLAG,
            SHARD_FLAG,
            Flag::value("schema-type", "implicit", "the schema follows from the points; explicit is refused"),
        ],
        run: create,
    },
    Command {
        words: &[BUCKET_WORD, LIST],
        help: "List buckets",
        operands: None,
        flags: &[
            Flag::name("only this bucket"),
            Flag::id("only the bucket with this id"),
            Flag::value("limit", "NUMBER", "list at most so many"),
            Flag::value("offset", "NUMBER", "leave out so many at the start"),
            Flag::value("page-size", "NUMBER", "has no effect; all pages are read"),
        ],
        run: list,
    },
    Command {
        words: &[BUCKET_WORD, &["update", "set"]],
        help: "Change a bucket",
        operands: None,
        flags: &[
            Flag::id("the bucket"),
            Flag::name("its new name"),
            Flag::description(),
            RETENTION_FLAG,
            SHARD_FLAG,
        ],
        run: update,
    },
    Command {
        words: &[BUCKET_WORD, DELETE],
        help: "Delete a bucket with its points",
        operands: None,
        flags: &[Flag::name("the bucket"), Flag::id("the bucket, by its id")],
        run: delete,
    },
    Command {
        words: &[V1, DBRP, CREATE],
        help: "Create a mapping, which gives a bucket a database and a policy name",
        operands: None,
        flags: &[
            Flag::value("bucket-id", "ID", "the bucket").with_variable("INFLUX_BUCKET_ID"),
            Flag::value("db", "NAME", "the database name"),
            Flag::value("rp", "NAME", "the policy name"),
            Flag::switch("default", "use it for requests that name no policy"),
        ],
        run: create_mapping,
    },
    Command {
        words: &[V1, DBRP, LIST],
        help: "List mappings",
        operands: None,
        flags: &[
            Flag::value("id", "ID", "only this mapping"),
            Flag::value("bucket-id", "ID", "only those of this bucket"),
            Flag::value("db", "NAME", "only those with this database name"),
            Flag::value("rp", "NAME", "only those with this policy name"),
            Flag::switch("default", "only the defaults"),
        ],
        run: list_mappings,
    },
    Command {
        words: &[V1, DBRP, UPDATE],
        help: "Change a mapping",
        operands: None,
        flags: &[
            Flag::value("id", "ID", "the mapping"),
            Flag::value("rp", "NAME", "its new policy name"),
            Flag::switch("default", "make it the default of its database name"),
        ],
        run: update_mapping,
    },
    Command {
        words: &[V1, DBRP, DELETE],
        help: "Delete a mapping",
        operands: None,
        flags: &[Flag::value("id", "ID", "the mapping")],
        run: delete_mapping,
    },
];

const BUCKET: Layout<Bucket> = Layout {
    headers: &[
        "ID",
        "Name",
        "Retention",
        "Shard group duration",
        "Organization ID",
        "Schema Type",
    ],
    cells: |bucket| {
        let rule = bucket.retention_rules.first().cloned().unwrap_or_default();
        vec![
            bucket.id.clone(),
            bucket.name.clone(),
            format_seconds(rule.every_seconds),
            format_seconds(rule.shard_group_duration_seconds),
            bucket.org_id.clone(),
            "implicit".to_string(),
        ]
    },
    sorts_keys: true,
};
const MAPPING: Layout<Mapping> = Layout {
    headers: &[
        "ID",
        "Database",
        "Bucket ID",
        "Retention Policy",
        "Default",
        "Organization ID",
    ],
    cells: |mapping| {
        vec![
            mapping.id.clone(),
            mapping.database.clone(),
            mapping.bucket_id.clone(),
            mapping.retention_policy.clone(),
            mapping.is_default.to_string(),
            mapping.org_id.clone(),
        ]
    },
    sorts_keys: true,
};

/// The database and the policy that the name of a new bucket stands for.
pub(super) fn place(name: &str) -> PolicyName<'_> {
    let (database, policy) = name.split_once('/').unwrap_or((name, DEFAULT_POLICY));
    PolicyName { database, policy }
}

fn format_seconds(seconds: Option<i64>) -> String {
    match seconds.unwrap_or(0) {
        0 => "infinite".to_string(),
        seconds => format!("{}h{}m{}s", seconds / 3600, seconds / 60 % 60, seconds % 60),
    }
}

/// Parses a duration such as `0`, `1w2d` or `1.5h`.
pub(super) fn parse_seconds(duration: &str) -> Result<i64> {
    if matches!(duration, "" | "0") {
        return Ok(0);
    }

    let invalid = || format!("invalid duration {duration:?}: use a number with w, d, h, m or s");
    let mut seconds: f64 = 0.0;
    for term in parse_go_duration(duration, DURATION_SYNTAX).ok_or_else(invalid)? {
        let number = term
            .number
            .parse::<f64>()
            .ok()
            .filter(|number| *number >= 0.0)
            .ok_or_else(invalid)?;
        seconds += term.unit_ns as f64 / 1e9 * number;
    }

    // A short duration must be refused by the node instead of meaning forever.
    Ok(if seconds > 0.0 {
        seconds.round().max(1.0) as i64
    } else {
        0
    })
}

fn bucket_body(call: &Call<'_>) -> Result<BucketBody> {
    let seconds = |flag| call.flags.get(flag).map(parse_seconds).transpose();
    Ok(BucketBody {
        org_id: call.organization()?,
        name: call.setting("name"),
        description: call.text("description"),
        retention_rules: Some(vec![RetentionRule {
            kind: RuleType::Expire,
            every_seconds: seconds("retention")?,
            shard_group_duration_seconds: seconds("shard-group-duration")?,
        }]),
    })
}

fn create(call: &Call<'_>) -> Result {
    call.required_setting("name")?;
    if call
        .flags
        .get("schema-type")
        .is_some_and(|kind| kind != "implicit")
    {
        let expected = "implicit, because the schema of a bucket follows from its points";
        return Err(FlagError::InvalidValue("schema-type", expected).into());
    }
    BUCKET.print(call, &call.post(BUCKETS, &bucket_body(call)?)?)
}

/// The buckets with a name and an id, where given. Finding none of those is an error.
pub(super) fn select(call: &Call<'_>, name: Option<&str>, id: Option<&str>) -> Result<Vec<Bucket>> {
    let organization = call.organization()?;
    let parameters = [("org", organization.as_deref()), ("name", name), ("id", id)];
    let buckets = call.list::<BucketList>(&with_query(BUCKETS, &parameters))?;
    match name.or(id) {
        Some(wanted) if buckets.is_empty() => Err(format!("bucket {wanted:?} not found").into()),
        _ => Ok(buckets),
    }
}

fn list(call: &Call<'_>) -> Result {
    let buckets = select(call, call.flags.get("name"), call.flags.get("id"))?;
    BUCKET.print_list(call, &call.select(buckets)?)
}

fn update(call: &Call<'_>) -> Result {
    BUCKET.print(
        call,
        &call.patch(&call.item_path(BUCKETS)?, &bucket_body(call)?)?,
    )
}

fn delete(call: &Call<'_>) -> Result {
    let name = call.flags.get("name");
    let id = call.flags.get("id");
    name.or(id)
        .ok_or("must specify a bucket with --name or --id")?;
    let bucket = select(call, name, id)?.swap_remove(0);
    call.delete(&format!("{BUCKETS}/{}", checked_id(&bucket.id)?))?;
    BUCKET.print_deleted(call, &bucket)
}

fn create_mapping(call: &Call<'_>) -> Result {
    let body = MappingBody {
        org_id: call.organization()?,
        org: None,
        bucket_id: Some(call.required_setting("bucket-id")?),
        database: Some(call.required("db")?.to_string()),
        retention_policy: Some(call.required("rp")?.to_string()),
        is_default: Some(call.flags.is_set("default")),
    };
    MAPPING.print(call, &call.post(MAPPINGS, &body)?)
}

fn list_mappings(call: &Call<'_>) -> Result {
    let flags = &call.flags;
    let organization = call.organization()?;
    let parameters = [
        ("org", organization.as_deref()),
        ("id", flags.get("id")),
        ("bucketID", flags.get("bucket-id")),
        ("db", flags.get("db")),
        ("rp", flags.get("rp")),
        ("default", flags.get("default")),
    ];
    let mappings = call.list::<MappingList>(&with_query(MAPPINGS, &parameters))?;
    if call.is_on("json") {
        return MAPPING.print_list(call, &mappings);
    }
    let (implicit, stored): (Vec<Mapping>, Vec<Mapping>) =
        mappings.into_iter().partition(|mapping| mapping.is_virtual);
    MAPPING.print_list(call, &stored)?;
    print(&format!(
        "\nVIRTUAL DBRP MAPPINGS (READ-ONLY)\n{}\n",
        "-".repeat(34)
    ));
    MAPPING.print_list(call, &implicit)
}

fn update_mapping(call: &Call<'_>) -> Result {
    let body = MappingBody {
        retention_policy: call.text("rp"),
        is_default: call.flags.is_set("default").then_some(true),
        ..MappingBody::default()
    };
    let response: MappingResponse = call.patch(&call.item_path(MAPPINGS)?, &body)?;
    MAPPING.print(call, &response.content)
}

fn delete_mapping(call: &Call<'_>) -> Result {
    let path = call.item_path(MAPPINGS)?;
    let response: MappingResponse = call.get(&path)?;
    call.delete(&path)?;
    MAPPING.print(call, &response.content)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_have_weeks_days_and_fractions() {
        for (text, seconds) in [
            ("0", 0),
            ("0s", 0),
            ("1w2d", 777_600),
            ("1.5h", 5400),
            ("1ns", 1),
            ("", 0),
            ("-0s", 0),
            ("+1h+.5m", 3630),
            ("1400ms", 1),
            ("1s500000us", 2),
        ] {
            assert_eq!(parse_seconds(text).unwrap(), seconds, "{text}");
        }
        for text in ["30", "d", "-1h", "1y", "1h30", "1h-1m", "1µs", "1u"] {
            assert!(parse_seconds(text).is_err(), "{text}");
        }
    }
}
