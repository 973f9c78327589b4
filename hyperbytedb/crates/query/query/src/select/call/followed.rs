//! Reads the points for the functions that follow each series by itself: `increase()`, and those under `fill(hold, …)`.
//!
//! Every scan is grouped by the statement's keys first and by all other tags after them. The series thus arrive one by
//! one, those of a group are adjacent, and the scans can be joined as they are read. One scan has the rows of the range.
//! The points before the range come from a scan of `last()`, which does not read the older ones. Those are read
//! only for a series whose zeros may be a dropout.
//!
//! A table of a bare subquery lists only the tags that the subquery keeps. One series may then have several rows with the
//! same time, even in different blocks.

mod condition;
mod held_condition;
mod history;

use std::sync::Arc;

use influxql::ast::{DataType, Expr};

use self::condition::PointCondition;
use self::held_condition::HeldCondition;
use self::history::{SeriesHistory, TableHistory};
use super::{GroupStream, GroupValues, Grouping, LeafCall};
use crate::aggregate::{
    ConditionState, FollowedFunction, HoldRule, ReduceFunction, SeriesFollower, SeriesPoint,
};
use crate::blocks::{Block, GroupKey, PeekableBlocks};
use crate::distinct::DistinctList;
use crate::error::QueryError;
use crate::expression::column::Column;
use crate::expression::value::Value;
use crate::plan::filter::{TableFilter, for_table, tag_condition};
use crate::plan::followed::{times_before, times_holding_into, with_closing_readings};
use crate::plan::{SelectPlan, SourceTable, predicate};
use crate::scan::{
    AggregateCall, AggregateFunction, FieldRef, Predicate, Scan, ScanOutput, TimeSpan,
};
use crate::select::source::{ScanContext, readable_field, run_scan, tables_by_name};

/// Computes leaf calls that share a time range and buckets. Each measurement is read when the previous one is done.
pub(super) fn compute_groups<'a>(
    select: &SelectPlan,
    leaves: &[&LeafCall],
    grouping: &Grouping,
    scans: &ScanContext<'a>,
) -> GroupStream<'a> {
    let request = FollowRequest {
        leaves: leaves.iter().map(|leaf| (*leaf).clone()).collect(),
        condition: select.condition.clone(),
        held_condition_fields: select.held_condition_fields.clone(),
        dimensions: grouping.dimensions.clone(),
        hold: select.hold_limit_ns.map(|limit_ns| HoldRule {
            limit_ns,
            now_ns: scans.context.now_ns,
        }),
    };
    let scans = scans.clone();

    let table_groups = move |table: SourceTable| -> GroupStream<'a> {
        match TablePass::open(&table, &request, &scans) {
            Ok(Some(mut pass)) => {
                Box::new(std::iter::from_fn(move || pass.next_group().transpose()))
            }
            Ok(None) => Box::new(std::iter::empty()),
            Err(error) => Box::new(std::iter::once(Err(error))),
        }
    };
    let tables = tables_by_name(select, true).into_iter().flatten();
    Box::new(tables.flat_map(table_groups))
}

/// What to compute from each table.
struct FollowRequest {
    leaves: Vec<LeafCall>,
    condition: Option<Expr>,
    /// See [`SelectPlan::held_condition_fields`].
    held_condition_fields: Vec<(String, Option<DataType>)>,
    /// The statement's own keys.
    dimensions: Vec<String>,
    hold: Option<HoldRule>,
}

/// A leaf call, and the positions of its field in the scans of one table.
struct TableLeaf {
    call: LeafCall,
    function: FollowedFunction,
    /// `None` if the table lacks the field.
    field: Option<LeafField>,
    /// For `increase()`, the index among the fields of the earlier readings.
    meter: Option<usize>,
}

/// The field of a leaf call in one table.
struct LeafField {
    /// The index among the fields of the rows and of the earlier points.
    index: usize,
    scanned: FieldRef,
    /// The type of the call.
    data_type: DataType,
}

impl LeafField {
    fn history<'a>(
        &'a self,
        table: &'a TableHistory<'a>,
        series: &'a GroupKey,
    ) -> SeriesHistory<'a> {
        SeriesHistory {
            table,
            series,
            field: &self.scanned,
            data_type: self.data_type,
        }
    }
}

/// The fields that the scans of one table read.
#[derive(Default)]
struct TableFields {
    all: DistinctList<FieldRef>,
    /// The fields of `increase()`.
    meters: DistinctList<FieldRef>,
}

impl TableFields {
    fn add_leaf(&mut self, call: &LeafCall, table: &SourceTable) -> Result<TableLeaf, QueryError> {
        let ReduceFunction::Followed(function) = call.function else {
            return Err(QueryError::Internal(
                "an ordinary function was planned to follow its series".to_owned(),
            ));
        };
        let field = call
            .input
            .data_type
            .and_then(|data_type| readable_field(table, &call.input.name, data_type));
        let meter = field
            .clone()
            .filter(|_| function == FollowedFunction::Increase);

        Ok(TableLeaf {
            call: call.clone(),
            function,
            field: field
                .zip(call.input.data_type)
                .map(|(scanned, data_type)| LeafField {
                    index: self.all.insert(scanned.clone()),
                    scanned,
                    data_type,
                }),
            meter: meter.map(|field| self.meters.insert(field)),
        })
    }

    /// Adds the fields of a condition, and returns their indices; `None` if one has no value in or before the range.
    fn add_held(
        &mut self,
        held: &[(String, Option<DataType>)],
        table: &SourceTable,
    ) -> Option<Vec<usize>> {
        held.iter()
            .map(|(name, data_type)| {
                let field = readable_field(table, name, (*data_type)?)?;
                Some(self.all.insert(field))
            })
            .collect()
    }
}

impl TableLeaf {
    /// The values at an index of a block's columns, in the type of the call.
    fn values(&self, block: &Block, index: usize) -> Result<Column, QueryError> {
        let column = column(block, index)?;
        Ok(match self.call.input.data_type {
            Some(data_type) => column.cast(data_type),
            None => column.clone(),
        })
    }

    /// The time and value of a field in the result of [`last_points`].
    fn last_point(&self, block: &Block, field: usize) -> Result<Option<SeriesPoint>, QueryError> {
        let value = self.values(block, 2 * field)?.value(0);
        let time = last_time(block, field)?.filter(|_| value != Value::Null);
        Ok(time.map(|time| SeriesPoint { time, value }))
    }
}

/// The open scans of one table.
struct TablePass<'a> {
    leaves: Vec<TableLeaf>,
    /// The number of leading values in the key of a series that identify its group.
    dimension_count: usize,
    hold: Option<HoldRule>,
    /// `None` if the condition concerns only tags, so that the scans have applied all of it.
    condition: Option<PointCondition>,
    /// Set if the condition tests the values that hold, and not each point by itself.
    held_condition: Option<HeldCondition>,
    /// For each series, the last points before the range that may hold in it.
    earlier_points: PeekableBlocks<'a>,
    /// For each series, the last readings before the range that meet the condition, however old.
    earlier_readings: PeekableBlocks<'a>,
    rows: PeekableBlocks<'a>,
    history: TableHistory<'a>,
}

impl<'a> TablePass<'a> {
    /// Starts the scans; `None` if the table can have no result.
    fn open(
        table: &SourceTable,
        request: &FollowRequest,
        scans: &ScanContext<'a>,
    ) -> Result<Option<Self>, QueryError> {
        let filter = match for_table(request.condition.as_ref(), table)? {
            TableFilter::MatchNone => return Ok(None),
            TableFilter::MatchAll => None,
            TableFilter::Where(expr) => Some(expr),
        };

        let mut fields = TableFields::default();
        let leaves: Vec<TableLeaf> = request
            .leaves
            .iter()
            .map(|call| fields.add_leaf(call, table))
            .collect::<Result<_, _>>()?;
        let range = match request.leaves.first().map(|call| call.buckets.time) {
            Some(range) if !range.is_empty() && !fields.all.is_empty() => range,
            _ => return Ok(None),
        };

        let Some(held_fields) = fields.add_held(&request.held_condition_fields, table) else {
            return Ok(None);
        };
        let held_condition = request
            .hold
            .filter(|_| !held_fields.is_empty())
            .map(|hold| HeldCondition::new(held_fields, hold.limit_ns));

        let dimensions = series_dimensions(&request.dimensions, table);
        let condition = match &filter {
            Some(expr) => PointCondition::compile(expr, &dimensions, &mut fields.all)?,
            None => None,
        };
        // A point that fails the condition still ends a value, so only the tags can be left to the reader.
        let tag_filter = filter.as_ref().and_then(tag_condition);
        let tag_filter = tag_filter.map(predicate::translate).transpose()?;
        let meter_filter = filter.filter(|_| !fields.meters.is_empty());
        let meter_filter = meter_filter.map(predicate::translate).transpose()?;

        let scan = |time: TimeSpan, filter: Option<Predicate>, output: ScanOutput| {
            let scan = Scan {
                table: table.name.clone(),
                time,
                filter,
                dimensions: dimensions.clone(),
                descending: false,
                output,
            };
            run_scan(&scan, scans).map(PeekableBlocks::new)
        };
        let no_scan = || PeekableBlocks::new(Box::new(std::iter::empty()));

        let earlier_points = match request.hold {
            Some(hold) => {
                let time = times_holding_into(range, hold.limit_ns);
                scan(time, tag_filter.clone(), last_points(&fields.all))?
            }
            None => no_scan(),
        };
        let (earlier_readings, row_times) = if fields.meters.is_empty() {
            (no_scan(), range)
        } else {
            let readings = scan(
                times_before(range),
                meter_filter.clone(),
                last_points(&fields.meters),
            )?;
            (readings, with_closing_readings(range))
        };
        let rows = scan(row_times, tag_filter, all_rows(fields.all.into_vec()))?;

        Ok(Some(Self {
            leaves,
            dimension_count: request.dimensions.len(),
            hold: request.hold,
            condition,
            held_condition,
            earlier_points,
            earlier_readings,
            rows,
            history: TableHistory {
                table: table.name.clone(),
                filter: meter_filter,
                dimensions,
                scans: scans.clone(),
            },
        }))
    }

    /// Reads the next group in which any leaf has a value.
    fn next_group(&mut self) -> Result<Option<GroupValues>, QueryError> {
        while let Some(first_series) = self.next_series()? {
            let key = GroupKey {
                name: first_series.name.clone(),
                values: first_series.values[..self.dimension_count].to_vec(),
            };

            let mut followers = self.new_followers();
            while let Some(series) = self.next_series()?
                && series.values.starts_with(&key.values)
            {
                self.follow_series(&series, &mut followers)?;
            }

            let leaves = followers
                .into_iter()
                .map(SeriesFollower::finish)
                .collect::<Result<Vec<_>, _>>()?;
            if leaves.iter().any(|leaf| !leaf.times.is_empty()) {
                let key = Arc::new(key);
                return Ok(Some(GroupValues { key, leaves }));
            }
        }
        Ok(None)
    }

    /// The key of the first series that any scan has left.
    fn next_series(&mut self) -> Result<Option<Arc<GroupKey>>, QueryError> {
        let keys = [
            self.earlier_points.peek_key()?,
            self.earlier_readings.peek_key()?,
            self.rows.peek_key()?,
        ];
        Ok(keys.into_iter().flatten().min())
    }

    fn new_followers(&self) -> Vec<SeriesFollower> {
        let scans = &self.history.scans;
        let new_follower = |leaf: &TableLeaf| {
            let LeafCall { input, buckets, .. } = &leaf.call;
            SeriesFollower::new(
                leaf.function,
                input.data_type,
                *buckets,
                self.hold,
                scans.context.scan_budget.repeated_times().clone(),
                &scans.budget,
            )
        };
        self.leaves.iter().map(new_follower).collect()
    }

    /// Passes all that the scans have of one series to the followers, of which there is one for each leaf.
    fn follow_series(
        &mut self,
        series: &GroupKey,
        followers: &mut [SeriesFollower],
    ) -> Result<(), QueryError> {
        self.history.scans.budget.check()?;
        if let Some(block) = self.earlier_points.next_in_group(series)? {
            self.set_earlier_points(&block, followers)?;
        }
        if let Some(block) = self.earlier_readings.next_in_group(series)? {
            self.set_earlier_readings(&block, followers)?;
        }

        while let Some(block) = self.rows.next_in_group(series)? {
            self.history.scans.budget.check()?;
            self.push_rows(&block, followers)?;
        }

        if let Some(held) = &mut self.held_condition {
            held.end_series();
        }
        for (leaf, follower) in self.leaves.iter().zip(followers) {
            if let Some(field) = &leaf.field {
                follower.end_series(&field.history(&self.history, series))?;
            }
        }
        Ok(())
    }

    fn set_earlier_points(
        &mut self,
        block: &Block,
        followers: &mut [SeriesFollower],
    ) -> Result<(), QueryError> {
        let held_state = self
            .held_condition
            .as_mut()
            .map(|held| held.set_earlier_points(block, self.condition.as_ref()))
            .transpose()?;

        for (leaf, follower) in self.leaves.iter().zip(followers) {
            if let Some(field) = &leaf.field
                && let Some(point) = leaf.last_point(block, field.index)?
            {
                let state = match held_state {
                    Some(state) => state,
                    None => {
                        ConditionState::after_point(self.earlier_point_matches(block, point.time)?)
                    }
                };
                follower.set_earlier_point(point, state);
            }
        }
        Ok(())
    }

    /// Returns true if the point at `time` in the result of [`last_points`] meets the condition.
    fn earlier_point_matches(&self, block: &Block, time: i64) -> Result<bool, QueryError> {
        let Some(condition) = &self.condition else {
            return Ok(true);
        };

        let mask = condition.evaluate(block, |field| {
            // The condition may read the field in another type, whose last value belongs to another point.
            if last_time(block, field)? == Some(time) {
                column(block, 2 * field).cloned()
            } else {
                Ok(Column::Null(block.len()))
            }
        })?;
        Ok(mask.value(0))
    }

    fn set_earlier_readings(
        &self,
        block: &Block,
        followers: &mut [SeriesFollower],
    ) -> Result<(), QueryError> {
        for (leaf, follower) in self.leaves.iter().zip(followers) {
            if let Some(meter) = leaf.meter
                && let Some(point) = leaf.last_point(block, meter)?
            {
                follower.set_earlier_reading(&point.value)?;
            }
        }
        Ok(())
    }

    fn push_rows(
        &mut self,
        block: &Block,
        followers: &mut [SeriesFollower],
    ) -> Result<(), QueryError> {
        let Some(held) = &mut self.held_condition else {
            return self.push_tested_points(block, followers);
        };

        let states = held.push(block, self.condition.as_ref())?;
        for (leaf, follower) in self.leaves.iter().zip(followers) {
            if let Some(field) = &leaf.field {
                follower.push_with_held_condition(
                    &block.times,
                    &leaf.values(block, field.index)?,
                    &states,
                )?;
            }
        }
        Ok(())
    }

    fn push_tested_points(
        &self,
        block: &Block,
        followers: &mut [SeriesFollower],
    ) -> Result<(), QueryError> {
        let mask = self
            .condition
            .as_ref()
            .map(|condition| condition.evaluate(block, |field| column(block, field).cloned()))
            .transpose()?;

        for (leaf, follower) in self.leaves.iter().zip(followers) {
            if let Some(field) = &leaf.field {
                let values = leaf.values(block, field.index)?;
                let history = field.history(&self.history, &block.key);
                follower.push(&block.times, &values, mask.as_ref(), &history)?;
            }
        }
        Ok(())
    }
}

/// The statement's keys, followed by the other tags of a table.
fn series_dimensions(dimensions: &[String], table: &SourceTable) -> Vec<String> {
    let other_tags = table
        .info
        .tag_keys
        .iter()
        .filter(|key| dimensions.binary_search(key).is_err());
    dimensions.iter().chain(other_tags).cloned().collect()
}

fn all_rows(fields: Vec<FieldRef>) -> ScanOutput {
    ScanOutput::Rows {
        fields,
        tags: Vec::new(),
        limit: None,
        top_n: None,
        end_rows: None,
    }
}

/// Asks for one row for each series, with two columns for each field: its last value, and the time of that value.
fn last_points(fields: &[FieldRef]) -> ScanOutput {
    let last_point = |field: &FieldRef| AggregateCall {
        function: AggregateFunction::Last,
        field: field.clone(),
        with_time: true,
    };
    ScanOutput::Aggregates {
        window: None,
        calls: fields.iter().map(last_point).collect(),
    }
}

/// The time of a field in the result of [`last_points`]; `None` if the series has no earlier value of it.
fn last_time(block: &Block, field: usize) -> Result<Option<i64>, QueryError> {
    Ok(match column(block, 2 * field + 1)?.value(0) {
        Value::Integer(time) => Some(time),
        _ => None,
    })
}

fn column(block: &Block, index: usize) -> Result<&Column, QueryError> {
    block
        .columns
        .get(index)
        .ok_or_else(|| QueryError::Internal("scan reader returned too few columns".to_owned()))
}
