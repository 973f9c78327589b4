//! Chooses the aggregate with which storage condenses the points of a scan.

use super::Requirement;
use crate::functions::aggregate_window::WholeRange;
use crate::functions::columns::Keep;
use crate::functions::group::{Group, Grouping};
use crate::functions::reducers::{Reduce, Reducer};
use crate::functions::rows::Filter;
use crate::scan::Scan;
use crate::storage::{Aggregate, AggregateFunction, Contest, PivotedRow, sorted_tags};
use crate::stream::{Condenser, PointUse, Stream};
use crate::table::{TIME, VALUE, is_time_or_value};
use crate::value::Name;

/// The most rows of each series that `limit` or `tail` asks storage for. Above that, reading all is about as fast.
const MAX_PUSHED_ROWS: usize = 1000;

/// The scan with as much of the requirement pushed down as the steps in between allow.
pub(super) fn with_aggregate(
    scan: &Scan,
    steps: &[&Stream],
    has_merge: bool,
    requirement: &Requirement,
) -> Scan {
    // These keep every row with NaN, which a step that sets a column could give to all rows of a series.
    if matches!(
        requirement.condenser,
        Condenser::Unique(_) | Condenser::Distinct(_)
    ) && !steps.iter().copied().all(adds_no_nan)
    {
        return scan.clone();
    }

    let is_additive = requirement.condenser.ignores_order();
    let mut keeps_time = true;
    for step in steps {
        match (
            step.row_wise().map(|step| step.points),
            &requirement.condenser,
        ) {
            (Some(PointUse::Ignores { keeps_time: keeps }), _) => keeps_time &= keeps,
            (
                Some(PointUse::ToFloat),
                Condenser::Reduce(
                    Reduce {
                        reducer: Reducer::Mean,
                        ..
                    },
                    _,
                ),
            ) => {}
            _ => return scan.clone(),
        }
    }

    let aggregate = storage_function(&requirement.condenser, keeps_time).map(|function| {
        let can_combine = is_additive || function == AggregateFunction::Any;
        let tags = if can_combine {
            relevant_tags(scan, steps, is_additive)
        } else {
            None
        };
        let is_final = requirement.has_same_windows && !has_merge && scan.group.is_none();
        Aggregate {
            window: if let Condenser::Reduce(_, Some(spans)) = &requirement.condenser {
                spans.window
            } else {
                None
            },
            with_times: !can_combine && requirement.needs_times,
            with_counts: function == AggregateFunction::Mean && !is_final,
            contest: contest(scan, steps, &requirement.condenser),
            ..Aggregate::whole(function).by_tags(tags)
        }
    });

    let key_only = is_additive && steps.is_empty() && aggregate.is_some();
    Scan {
        aggregate,
        key_only,
        ..scan.clone()
    }
}

/// How the series compete, if a selector of their values directly follows a `group` behind storage.
fn contest(scan: &Scan, steps: &[&Stream], condenser: &Condenser) -> Option<Contest> {
    let Condenser::Reduce(
        Reduce {
            reducer, column, ..
        },
        _,
    ) = condenser
    else {
        return None;
    };
    let mut steps = steps.iter();
    if &**column != VALUE || !steps.all(|step| step.operation::<WholeRange>().is_some()) {
        return None;
    }

    let by_position = match reducer {
        Reducer::First | Reducer::Last => true,
        Reducer::Min | Reducer::Max | Reducer::Earliest | Reducer::Latest => false,
        _ => return None,
    };
    Some(Contest {
        tags: sorted_tags(scan.group.as_ref()?),
        by_position,
    })
}

/// Returns false if that is not certain.
fn adds_no_nan(step: &Stream) -> bool {
    step.operation.adds_no_nan()
        || step.operation::<Keep>().is_some()
        || step.operation::<Group>().is_some()
        || step.operation::<Filter>().is_some()
}

/// The aggregate of storage that leaves enough rows for the condenser, if there is one.
fn storage_function(condenser: &Condenser, keeps_time: bool) -> Option<AggregateFunction> {
    let rows = |count: usize, from_end: bool| match (count, from_end) {
        (1, false) => Some(AggregateFunction::First),
        (1, true) => Some(AggregateFunction::Last),
        (..=MAX_PUSHED_ROWS, false) => Some(AggregateFunction::Head(count)),
        (..=MAX_PUSHED_ROWS, true) => Some(AggregateFunction::Tail(count)),
        _ => None,
    };

    match condenser {
        Condenser::Reduce(
            Reduce {
                reducer, column, ..
            },
            _,
        ) => match (reducer, &**column) {
            // Any column has a value in all rows of a series or in none.
            (_, VALUE) | (Reducer::First | Reducer::Last, _) => reducer.in_storage(),
            (Reducer::Min, TIME) if keeps_time => Some(AggregateFunction::First),
            (Reducer::Max, TIME) if keeps_time => Some(AggregateFunction::Last),
            _ => None,
        },
        Condenser::SortedEnd {
            selector,
            columns,
            descending,
        } if keeps_time && is_by_time(columns) => {
            rows(1, (selector.reducer == Reducer::Last) != *descending)
        }
        Condenser::SortedEnd { .. } => None,
        Condenser::First {
            count,
            columns,
            descending,
        } => match columns.first() {
            None => rows(*count, false),
            Some(_) if keeps_time && is_by_time(columns) => rows(*count, *descending),
            Some(_) => None,
        },
        Condenser::Last(count) => rows(*count, true),
        Condenser::Distinct(column) => {
            (!is_time_or_value(column)).then_some(AggregateFunction::Any)
        }
        Condenser::Unique(column) => {
            (!is_time_or_value(column)).then_some(AggregateFunction::First)
        }
        Condenser::Columns => Some(AggregateFunction::Any),
    }
}

fn is_by_time(sort_columns: &[Name]) -> bool {
    sort_columns.first().is_some_and(|first| &**first == TIME)
}

/// The aggregate of storage that leaves enough rows for the condenser, if a pivot by time and field and then `steps`
/// come between.
///
/// `pivot` lists the times of a series' first field, and then the times that only later fields have. If some point lacks
/// the first field, `last` of another column must therefore read the whole series, unless a sort by time precedes it.
pub(super) fn behind_pivot(steps: &[&Stream], condenser: &Condenser) -> Option<Aggregate> {
    // Any column may now be a field, so the steps must not look at values.
    let mut keeps_time = true;
    for step in steps {
        match (step.operation(), step.operation()) {
            (Some(Keep(columns)), _) => {
                keeps_time &= columns.iter().any(|column| &**column == TIME)
            }
            (_, Some(Group(Grouping::By(columns)))) if columns.is_empty() => {}
            _ => return None,
        }
    }

    let function = storage_function(condenser, keeps_time)?;
    let last_row = |selector: &Reduce, by_position| PivotedRow {
        column: selector.column.clone(),
        by_position,
    };
    let pivoted_row = match condenser {
        Condenser::Reduce(reduce, None) if reduce.reducer == Reducer::Last => {
            Some(last_row(reduce, true))
        }
        Condenser::SortedEnd { selector, .. } if function == AggregateFunction::Last => {
            Some(last_row(selector, false))
        }
        // A point at one of the latest times of a series is also one of the latest of its field.
        Condenser::Reduce(
            Reduce {
                reducer: Reducer::Min | Reducer::Max,
                column,
                ..
            },
            None,
        ) if &**column == TIME => None,
        Condenser::First { columns, .. } if is_by_time(columns) => None,
        _ => return None,
    };
    Some(Aggregate {
        with_times: true,
        pivoted_row,
        ..Aggregate::whole(function)
    })
}

/// The columns in which series must agree to be combined, if the steps show that no other tags matter.
fn relevant_tags<'a>(
    scan: &'a Scan,
    steps: &[&'a Stream],
    drops_other_tags: bool,
) -> Option<&'a [Name]> {
    let steps: Vec<_> = steps
        .iter()
        .filter(|step| step.operation::<WholeRange>().is_none())
        .collect();
    match (&scan.group, &steps[..]) {
        (Some(columns), []) if drops_other_tags => Some(columns),
        (None, [only])
            if drops_other_tags && let Some(Group(Grouping::By(columns))) = only.operation() =>
        {
            Some(columns)
        }
        (None, [first, ..]) => first.operation().map(|Keep(columns)| &columns[..]),
        _ => None,
    }
}
