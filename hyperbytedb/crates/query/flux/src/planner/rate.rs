//! Recognizes the chain of operations that `aggregate.rate` builds.

use std::sync::Arc;

use super::Planner;
use crate::functions::aggregate_window::WholeRange;
use crate::functions::columns::Duplicate;
use crate::functions::group::{Group, Grouping};
use crate::functions::rate::SumOfMeans;
use crate::functions::reducers::{Reduce, Reducer};
use crate::functions::sequences::Derivative;
use crate::functions::window::{FillEmpty, Windowing};
use crate::stream::{KeyShape, Stream};
use crate::table::{START, STOP, TIME, VALUE, is_time_or_value};

impl Planner<'_> {
    /// Makes one operation of `window |> mean |> group |> experimental.group |> sum |> duplicate |> window(every: inf)`.
    /// It does so only behind `derivative`, because storage may be able to compute the means of other inputs.
    pub(super) fn rate(
        &self,
        stream: &Stream,
        outer: &Windowing,
        input: &Stream,
    ) -> Option<Stream> {
        let (duplicate, below) = self.unshared::<Duplicate>(input)?;
        let (FillEmpty, below) = self.unshared(below)?;
        let (sum, below) = self.unshared::<Reduce>(below)?;
        let (Group(Grouping::Extend(bounds)), below) = self.unshared(below)? else {
            return None;
        };
        let (Group(Grouping::By(group_columns)), below) = self.unshared(below)? else {
            return None;
        };
        let (mean, below) = self.unshared::<Reduce>(below)?;
        let (inner, rates) = self.unshared::<Windowing>(below)?;

        let reduces_values =
            |reduce: &Reduce, reducer| reduce.reducer == reducer && &*reduce.column == VALUE;
        let fits = self.settings.optimize
            && outer.grid.is_infinite()
            && !outer.creates_empty
            && outer.has_default_columns()
            && (&*duplicate.from, &*duplicate.to) == (STOP, TIME)
            && reduces_values(sum, Reducer::Sum)
            && bounds.iter().map(|name| &**name).eq([START, STOP])
            && !group_columns.iter().any(|name| is_time_or_value(name))
            && reduces_values(mean, Reducer::Mean)
            && inner.creates_empty
            && inner.has_default_columns()
            && rates.operation::<Derivative>().is_some()
            && rates.key != KeyShape::Any;
        if !fits {
            return None;
        }

        let whole_range = WholeRange {
            appends_bounds: false,
        };
        let operation = SumOfMeans {
            grid: inner.grid,
            group_columns: group_columns.clone(),
        };
        let rates = stream.replaced(Arc::new(whole_range), vec![rates.clone()]);
        Some(stream.replaced(Arc::new(operation), vec![rates]))
    }
}
