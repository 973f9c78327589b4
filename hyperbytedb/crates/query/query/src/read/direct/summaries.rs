//! Translates a scan's aggregates into the statistics that summaries store.

use storage::{ReadView, Statistic, SummaryCall, SummaryPlan, SummaryQuery};

use super::counts;
use crate::read::layout::ColumnLayout;
use crate::scan::{AggregateCall, AggregateFunction, ScanOutput};

/// The statistic for each call; `None` if any call needs the values themselves.
fn summary_calls<'a>(
    calls: &[AggregateCall],
    layout: &'a ColumnLayout,
) -> Option<Vec<SummaryCall<'a>>> {
    let translate = |call: &AggregateCall| {
        let statistic = match call.function {
            AggregateFunction::Count => Statistic::Count,
            AggregateFunction::Sum => Statistic::Sum,
            AggregateFunction::CheckedSum | AggregateFunction::Mean => Statistic::ExactSum,
            AggregateFunction::Min => Statistic::Min,
            AggregateFunction::Max => Statistic::Max,
            AggregateFunction::First => Statistic::First,
            AggregateFunction::Last => Statistic::Last,
            AggregateFunction::Stddev
            | AggregateFunction::Median
            | AggregateFunction::Percentile(_)
            | AggregateFunction::CountDistinct
            | AggregateFunction::Mode => return None,
        };
        let field = layout.field_index(&call.field.name, call.field.field_type)?;
        Some(SummaryCall {
            statistic,
            field_type: call.field.field_type,
            columns: &layout.fields[field].columns,
            with_time: call.with_time,
        })
    };
    calls.iter().map(translate).collect()
}

/// Plans a scan whose filter only selects series; `None` if no summary would help.
#[must_use]
pub fn plan(view: &ReadView, output: &ScanOutput, layout: &ColumnLayout) -> Option<SummaryPlan> {
    let ScanOutput::Aggregates { window, calls } = output else {
        return None;
    };
    view.summary_plan(&SummaryQuery {
        calls: &summary_calls(calls, layout)?,
        bucket_ns: window.map_or(i64::MAX, |window| window.every()),
        bucket_last: &|time| {
            window
                .as_ref()
                .map_or(i64::MAX, |window| window.bucket(time).1)
        },
        counts_from_footers: counts::is_count_only(output),
    })
}
