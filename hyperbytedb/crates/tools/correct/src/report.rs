//! The preview, and the consequences of a correction, as lines of text.

use client::output::{escape_line, format_count, format_time, print};
use correction_protocol::{Content, DatabaseDescription, FieldDescription, PolicyDescription};
use influxql::quote_ident;
use points::TimeSpan;

use crate::batch::Pass;
use crate::journal::Tally;
use crate::plan::{Extent, NumberRange, Ranges, SeriesSummary, Summary, TableExtent, TimeRanges};
use crate::point::{series_name, shorten};
use crate::statement::OnConflict;

const SHOWN_FIELDS: usize = 5;
const SHOWN_RANGES: usize = 20;
const SHOWN_MEASUREMENTS: usize = 20;

/// Names can contain line breaks, which must not begin a line that looks like a statement to run.
pub fn print_lines(lines: &[String]) {
    for line in lines {
        print(&format!("{}\n", escape_line(line)));
    }
}

pub fn preview(summary: &Summary, is_delete: bool, on_conflict: Option<OnConflict>) -> Vec<String> {
    let mut lines = vec![format!(
        "The statement {} {} in {} series.",
        if is_delete { "removes" } else { "changes" },
        format_count(summary.points, "point"),
        summary.series_count()
    )];

    for described in &summary.described {
        lines.push(String::new());
        lines.extend(describe_series(described));
    }
    let other_series = summary.series_count() - summary.described.len();
    if other_series > 0 {
        lines.extend([String::new(), format!("… and {other_series} more series")]);
    }
    lines.push(String::new());
    lines.extend(summary.times.into_iter().flat_map(describe_times));
    lines.extend(describe_ranges(&summary.ranges));

    let loser = match on_conflict {
        Some(OnConflict::Overwrite) => "Values that a moved one overwrites",
        _ => "Moved values that are discarded, because they meet a different one",
    };
    for (subject, count) in [
        (
            "Selected points that are already as the statement wants them",
            summary.unchanged_points,
        ),
        (
            "Selected points that stay, because they lack an operand or it is no number",
            summary.points_lacking_operand,
        ),
        (loser, summary.conflicts),
    ] {
        if count > 0 {
            lines.push(format!("{subject}: {count}"));
        }
    }
    lines
}

fn describe_times(times: TimeRanges) -> [String; 4] {
    let show =
        |span: TimeSpan| format!("{} to {}", format_time(span.first), format_time(span.last));
    [
        "The times of the points that move:".to_string(),
        format!("    before: {}", show(times.before)),
        format!("    after:  {}", show(times.after)),
        String::new(),
    ]
}

/// Names the measurements that are left out because they have never had a tag of the condition.
pub fn without_tag(measurements: &[String]) -> Option<String> {
    if measurements.is_empty() {
        return None;
    }

    let mut names: Vec<String> = measurements
        .iter()
        .take(SHOWN_MEASUREMENTS)
        .map(|name| quote_ident(name))
        .collect();
    if measurements.len() > names.len() {
        names.push(format!("and {} more", measurements.len() - names.len()));
    }
    Some(format!(
        "Note: Unlike in a query, a comparison is false in a measurement that has never had its tag. That leaves out \
         points of {}. To include them, run the statement again for just those measurements, without that comparison.",
        names.join(", ")
    ))
}

fn describe_ranges(ranges: &Ranges) -> Vec<String> {
    let mut fields: Vec<_> = ranges.iter().collect();
    if fields.is_empty() {
        return Vec::new();
    }
    // A DELETE changes all fields, but the user judges it by those that it reads.
    fields.sort_by_key(|(_, _, field)| !field.is_read && field.after.is_none());

    let show = |range: &Option<NumberRange>| match range {
        Some(NumberRange { least, greatest }) if least == greatest => least.to_string(),
        Some(NumberRange { least, greatest }) => format!("{least} to {greatest}"),
        None => "none".to_string(),
    };
    let mut lines = vec!["The least and the greatest of the numbers that change:".to_string()];
    for (measurement, name, field) in fields.iter().take(SHOWN_RANGES) {
        lines.push(format!(
            "    {} of {}: {} before, {} after",
            shorten(name),
            shorten(measurement),
            show(&field.before),
            show(&field.after)
        ));
    }
    if fields.len() > SHOWN_RANGES {
        lines.push(format!("    … and {} more", fields.len() - SHOWN_RANGES));
    }

    lines.push(String::new());
    lines
}

fn describe_series(summary: &SeriesSummary) -> Vec<String> {
    let first = format_time(summary.span.first);
    let times = match summary.points {
        1 => format!("1 point at {first}"),
        count => format!(
            "{count} points from {first} to {}",
            format_time(summary.span.last)
        ),
    };
    let mut lines = vec![
        format!("{} in {}", series_name(&summary.series), summary.policy),
        format!("    {times}"),
    ];

    let old = &summary.first_fields;
    let new = &summary.first_result;
    let mut effects = Vec::new();
    if summary.first_target != summary.series && !new.is_empty() {
        effects.push(format!("moves to {}", series_name(&summary.first_target)));
    }
    if summary.first_new_time != summary.span.first && !new.is_empty() {
        effects.push(format!(
            "gets the time {}",
            format_time(summary.first_new_time)
        ));
    }

    let show = |content: &Content| shorten(&content.to_string());
    let added = new.keys().filter(|field| !old.contains_key(*field));
    let mut fields: Vec<_> = old.keys().chain(added).collect();
    // The user judges a point by the fields that the statement reads, so those must not be cut off.
    fields.sort_by_key(|field| !summary.read_fields.contains(field));
    for field in fields {
        let name = shorten(field);
        match (old.get(field), new.get(field)) {
            (Some(old), None) => effects.push(format!("loses {name}={}", show(old))),
            (None, Some(new)) => effects.push(format!("gets {name}={}", show(new))),
            (Some(old), Some(new)) if old != new => {
                effects.push(format!(
                    "changes {name} from {} to {}",
                    show(old),
                    show(new)
                ));
            }
            _ => {}
        }
    }
    if effects.len() > SHOWN_FIELDS {
        effects.truncate(SHOWN_FIELDS);
        effects.push("…".to_string());
    }

    let subject = if summary.points == 1 {
        "it"
    } else {
        "the first"
    };
    lines.push(format!("    {subject} {}", effects.join(", ")));
    lines
}

/// What the user should know before a correction or an undo that makes these passes.
pub fn consequences(
    description: &DatabaseDescription,
    extent: &Extent,
    passes: &[Pass],
) -> Vec<String> {
    let removes = passes.contains(&Pass::Remove);
    let touches = |has: fn(&PolicyDescription) -> bool| {
        let is_touched = |policy: &&PolicyDescription| extent.tables.contains_key(&policy.name);
        description.policies.iter().filter(is_touched).any(has)
    };

    let mut notes = Vec::new();
    if touches(|policy| policy.has_subscriptions) {
        notes.push(
            "Subscriptions receive nothing of this, so their servers stay as they are.".to_string(),
        );
    }
    if removes && touches(|policy| policy.has_streams) {
        notes.push("Replication streams pass on new values, but no removals.".to_string());
    }

    for policy in &description.policies {
        for table in &policy.tables {
            let changed = extent
                .tables
                .get(&policy.name)
                .and_then(|tables| tables.get(&table.measurement));
            if let Some(changed) = changed {
                let field_notes = table
                    .fields
                    .iter()
                    .filter_map(|field| field_note(&table.measurement, field, changed));
                for note in field_notes {
                    if !notes.contains(&note) {
                        notes.push(note);
                    }
                }
            }
        }
    }
    notes.iter().map(|note| format!("Note: {note}")).collect()
}

fn field_note(
    measurement: &str,
    field: &FieldDescription,
    changed: &TableExtent,
) -> Option<String> {
    if !changed.fields.contains(&field.name) {
        return None;
    }

    let name = format!(
        "{} of {}",
        quote_ident(&field.name),
        quote_ident(measurement)
    );
    if field.is_declared {
        return Some(format!(
            "ALTER FIELD has set the type of {name}. A move or an undo carries only the cast values, and not those that \
             were written."
        ));
    }

    let (_, new_type) = changed.written.iter().find(|(written, field_type)| {
        **written == *field.name
            && !field.types.is_empty()
            && !field.types.contains(&field_type.to_string())
    })?;
    Some(format!(
        "The field {name} gets {new_type} values, but has {} ones at other times, and a query may not show them all. ALTER FIELD \
         gives all values the same type.",
        field.types.join(" and ")
    ))
}

/// Lists the first points of the `count` that a run has skipped.
pub fn skipped(names: &[String], count: u64) -> Vec<String> {
    let mut lines: Vec<String> = names.iter().map(|name| format!("Skipped {name}")).collect();
    let others = count.saturating_sub(names.len() as u64);
    if others > 0 {
        lines.push(format!("… and {others} more"));
    }
    lines
}

/// `time_ns` is `None` if the file does not say when it was used.
pub fn earlier_undo(time_ns: Option<i64>) -> String {
    let time = time_ns.map_or_else(String::new, |time| format!(", at {}", format_time(time)));
    format!(
        "Note: This file was used for an undo before{time}. Every undo restores the values that have the corrected \
         contents, even if somebody has made the same correction again since. It also restores each removed point \
         again, so one that has been renamed since then exists under both names."
    )
}

pub fn result(tally: Tally, is_undo: bool, undo_command: &str) -> Vec<String> {
    let points = format_count(tally.completed, "point");
    let has_nothing_left = tally.completed == 0 && tally.skipped == 0 && tally.unchanged > 0;
    let mut lines = vec![if !is_undo {
        format!("Corrected {points}. To restore the old values, run `{undo_command}`.")
    } else if has_nothing_left {
        "Nothing was left to restore. If a later correction has moved or removed the points, undo that one, and repeat \
         this command."
            .to_string()
    } else {
        format!("Restored {points}.")
    }];

    for (subject, count) in [
        (
            "Points in which nothing was left to restore",
            tally.unchanged,
        ),
        (
            "Points that were left out, because they have expired or their retention policy is gone",
            tally.expired,
        ),
    ] {
        if count > 0 {
            lines.push(format!("{subject}: {count}"));
        }
    }
    lines
}

pub fn hidden_tag(name: &str, purge_command: &str) -> String {
    let name = quote_ident(name);
    format!(
        "Queries take {name} for the field, and need {name}::tag for the tag, until the node has purged all values of \
         that field. To purge the removed ones now, run `{purge_command}`."
    )
}

pub fn emptied_field(name: &str, measurement: &str, purge_command: &str) -> String {
    format!(
        "The field {} of {} has no values left, but stays in SHOW FIELD KEYS until a compaction. To remove it now, run \
         `{purge_command}`.",
        quote_ident(name),
        quote_ident(measurement)
    )
}
