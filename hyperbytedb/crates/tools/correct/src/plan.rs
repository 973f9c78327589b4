//! Reads the points that a statement selects, and turns them into batches. Nothing here changes the node.

mod edit;
mod group_types;
mod moves;
mod packer;
mod ranges;
mod spill;
mod summary;
mod tombstones;

use client::progress::PointProgress;
use foldhash::HashMap;
use points::special::VALUE_FIELD;

use self::edit::PointEdit;
use self::group_types::GroupTypes;
use self::moves::Moves;
use self::packer::Packer;
pub use self::ranges::{NumberRange, Ranges};
pub use self::summary::{Extent, SeriesSummary, Summary, TableExtent, TimeRanges};
use crate::batch::{Batch, Policy};
use crate::error::{CorrectError, Result};
use crate::node::{Node, Selection};
use crate::point::point_name;
use crate::statement::{OnConflict, PolicyRules, SeriesRule, TableRule, Verdict};

/// Passes all batches of a correction to `on_batch`.
///
/// # Errors
/// When a point has no valid result, a limit is exceeded, or the node or `on_batch` fails.
pub fn plan(
    node: &mut Node,
    policies: &[PolicyRules<'_>],
    on_conflict: Option<OnConflict>,
    on_batch: &mut dyn FnMut(&Batch) -> Result<()>,
) -> Result<Summary> {
    let progress = PointProgress::new("reading", None);
    let mut summary = Summary::default();

    for rules in policies {
        summary.extent.moves_values |= rules.tables.iter().any(TableRule::moves_values);

        let policy = Policy {
            name: rules.policy.name.clone(),
            id: rules.policy.id.clone(),
        };
        let mut packer = Packer::new(policy, &mut summary, &mut *on_batch);
        let mut types = GroupTypes::new(rules.policy, node.reconnect()?);

        // The changes of a move are known only when all its sources and targets have been read.
        let moves_points = rules.tables.iter().any(TableRule::moves_points);
        let mut moves = moves_points.then(|| Moves::new(rules.policy, on_conflict));
        for table in &rules.tables {
            read_table(
                node,
                &rules.policy.name,
                table,
                moves.as_mut(),
                &mut types,
                &mut packer,
                &progress,
            )?;
        }
        if let Some(mut moves) = moves {
            moves.read_targets(node, &progress)?;
            moves.resolve(&mut types, &mut packer, &progress)?;
        }
        packer.finish_batch()?;
    }
    Ok(summary)
}

fn read_table<'a>(
    node: &mut Node,
    policy: &str,
    table: &'a TableRule,
    mut moves: Option<&mut Moves<'a>>,
    types: &mut GroupTypes<'_>,
    packer: &mut Packer<'_>,
    progress: &PointProgress,
) -> Result<()> {
    let selection = Selection {
        policy,
        measurement: &table.measurement,
        span: table.span,
        filter: table.tag_filter(),
    };

    let carries_markers = table.carries_markers();
    // The points of a series may come in several calls.
    let mut last_values = HashMap::default();

    node.read_points(&selection, &mut |series, points| {
        progress.add(points.len() as u64);

        let mut rule = SeriesRule::new(table, series.clone());
        let mut last_value = last_values.remove(series);
        for point in points {
            let verdict =
                rule.apply(&point, last_value.as_ref())
                    .map_err(|cause| CorrectError::Point {
                        point: point_name(policy, series, point.time),
                        cause,
                    })?;
            if carries_markers && let Some(value) = point.fields.get(VALUE_FIELD) {
                last_value = Some(value.clone());
            }

            match (verdict, &mut moves) {
                (Verdict::NotSelected, _) => {}
                (Verdict::LacksOperand, _) => packer.summary.points_lacking_operand += 1,
                (Verdict::Unchanged, _) => packer.summary.unchanged_points += 1,
                (Verdict::Corrected(corrected), Some(moves)) => {
                    moves.add(&rule, &point, &corrected)?;
                }
                (Verdict::Corrected(mut corrected), None) => {
                    types.adopt(&rule, &point, &mut corrected)?;
                    packer.add(&[PointEdit::for_selected(&rule, point, corrected)])?;
                }
            }
        }
        last_values.extend(last_value.map(|value| (series.clone(), value)));
        Ok(())
    })
}
