//! The value types that reducers are generic over.

use std::cmp::Ordering;
use std::hash::Hash;

use arrow_array::{BooleanArray, Float64Array, Int64Array, StringArray, UInt64Array};
use influxql::ast::DataType;

use super::collect::{CollectReducer, DistinctReducer, Statistic, TimeOrder};
use super::reduce::{CountReducer, MeanReducer, SpreadReducer, SumReducer};
use super::selector::SelectorReducer;
use super::top::{SampleReducer, TopReducer};
use super::{ReduceFunction, Reducer};
use crate::expression::column::Column;
use crate::expression::value::Value;
use crate::memory_budget::MemoryBudget;
use crate::scan::SelectorRule;

/// The value type of a column.
pub(super) trait Element: Send + 'static {
    type Array;
    type Item: Clone + PartialEq + Send;
    type Key: Hash + Eq + Send;

    fn array(column: &Column) -> Option<&Self::Array>;
    fn item(array: &Self::Array, row: usize) -> Self::Item;
    fn compare(array: &Self::Array, row: usize, other: &Self::Item) -> Ordering;
    fn compare_rows(array: &Self::Array, a: usize, b: usize) -> Ordering;
    /// A total order, as sorting requires: NaN is greater than every number.
    fn compare_items(a: &Self::Item, b: &Self::Item) -> Ordering;
    /// No field holds NaN, but a subquery can return it, for example as the `stddev` of one value.
    fn is_nan(item: &Self::Item) -> bool;
    fn value(item: &Self::Item) -> Value;
    fn key(array: &Self::Array, row: usize) -> Self::Key;
    /// The value as a float, to compute means. NaN for booleans and strings.
    fn float(item: &Self::Item) -> f64;
}

macro_rules! element {
    ($name:ident, $array:ty, $item:ty, $key:ty, $variant:ident,
     order: $order:expr, key: $to_key:expr, float: $to_float:expr) => {
        pub(super) struct $name;

        impl Element for $name {
            type Array = $array;
            type Item = $item;
            type Key = $key;

            fn array(column: &Column) -> Option<&$array> {
                match column {
                    Column::$variant(array) => Some(array),
                    _ => None,
                }
            }
            fn item(array: &$array, row: usize) -> $item {
                array.value(row).into()
            }
            fn compare(array: &$array, row: usize, other: &$item) -> Ordering {
                let order: fn(_, _) -> Ordering = $order;
                order(array.value(row), other)
            }
            fn compare_rows(array: &$array, a: usize, b: usize) -> Ordering {
                let a = array.value(a);
                let b = array.value(b);
                PartialOrd::partial_cmp(&a, &b).unwrap_or(Ordering::Equal)
            }
            fn compare_items(a: &$item, b: &$item) -> Ordering {
                a.partial_cmp(b)
                    .unwrap_or_else(|| Self::is_nan(a).cmp(&Self::is_nan(b)))
            }
            fn is_nan(item: &$item) -> bool {
                item.partial_cmp(item).is_none()
            }
            fn value(item: &$item) -> Value {
                Value::$variant(item.clone())
            }
            fn key(array: &$array, row: usize) -> $key {
                let key: fn(_) -> $key = $to_key;
                key(array.value(row))
            }
            fn float(item: &$item) -> f64 {
                let float: fn(&$item) -> f64 = $to_float;
                float(item)
            }
        }
    };
}

element!(Floats, Float64Array, f64, u64, Float,
    order: |a: f64, b: &f64| a.partial_cmp(b).unwrap_or(Ordering::Equal),
    key: |v: f64| if v == 0.0 { 0 } else { v.to_bits() },
    float: |v| *v);
element!(Integers, Int64Array, i64, i64, Integer,
    order: |a: i64, b: &i64| a.cmp(b),
    key: |v: i64| v,
    float: |v| *v as f64);
element!(Unsigneds, UInt64Array, u64, u64, Unsigned,
    order: |a: u64, b: &u64| a.cmp(b),
    key: |v: u64| v,
    float: |v| *v as f64);
element!(Booleans, BooleanArray, bool, bool, Boolean,
    order: |a: bool, b: &bool| a.cmp(b),
    key: |v: bool| v,
    float: |_| f64::NAN);
element!(Strings, StringArray, String, String, String,
    order: |a: &str, b: &String| a.cmp(b.as_str()),
    key: |v: &str| v.to_owned(),
    float: |_| f64::NAN);

/// Creates the reducer for a function and a value type.
pub(super) fn new_reducer(
    function: &ReduceFunction,
    data_type: Option<DataType>,
    ascending: bool,
    budget: &MemoryBudget,
) -> Box<dyn Reducer> {
    match data_type {
        Some(DataType::Integer) => typed_reducer::<Integers>(function, ascending, budget),
        Some(DataType::Unsigned) => typed_reducer::<Unsigneds>(function, ascending, budget),
        Some(DataType::String | DataType::Tag) => {
            typed_reducer::<Strings>(function, ascending, budget)
        }
        Some(DataType::Boolean) => typed_reducer::<Booleans>(function, ascending, budget),
        Some(DataType::Float | DataType::AnyField) | None => {
            typed_reducer::<Floats>(function, ascending, budget)
        }
    }
}

fn typed_reducer<E: Element>(
    function: &ReduceFunction,
    ascending: bool,
    budget: &MemoryBudget,
) -> Box<dyn Reducer> {
    let collect =
        |statistic| -> Box<dyn Reducer> { Box::new(CollectReducer::<E>::new(statistic, budget)) };
    let order = if ascending {
        TimeOrder::Ascending
    } else {
        TimeOrder::Descending
    };

    match function {
        ReduceFunction::Count => Box::new(CountReducer::default()),
        ReduceFunction::Sum => Box::new(SumReducer::new(budget.scan_budget())),
        ReduceFunction::Mean => Box::new(MeanReducer::default()),
        ReduceFunction::Spread => Box::new(SpreadReducer::<E>::new(budget.scan_budget())),
        ReduceFunction::Min => Box::new(SelectorReducer::<E>::new(SelectorRule::Min)),
        ReduceFunction::Max => Box::new(SelectorReducer::<E>::new(SelectorRule::Max)),
        ReduceFunction::First => Box::new(SelectorReducer::<E>::new(SelectorRule::First)),
        ReduceFunction::Last => Box::new(SelectorReducer::<E>::new(SelectorRule::Last)),
        ReduceFunction::Median => collect(Statistic::Median),
        ReduceFunction::Mode => collect(Statistic::Mode),
        ReduceFunction::Stddev => collect(Statistic::Stddev),
        ReduceFunction::Percentile(percent) => collect(Statistic::Percentile(*percent)),
        ReduceFunction::Rows => collect(Statistic::All),
        ReduceFunction::Distinct => Box::new(DistinctReducer::<E>::new(Some(order), budget)),
        ReduceFunction::CountDistinct => Box::new(DistinctReducer::<E>::new(None, budget)),
        ReduceFunction::Top {
            n,
            bottom,
            by_columns,
        } => Box::new(TopReducer::<E>::new(
            *n,
            *bottom,
            by_columns.clone(),
            budget,
        )),
        ReduceFunction::Sample(n) => Box::new(SampleReducer::new(*n, budget)),
        ReduceFunction::Followed(_) | ReduceFunction::Integral { .. } => {
            unreachable!("these functions do not reduce each bucket by itself")
        }
    }
}
