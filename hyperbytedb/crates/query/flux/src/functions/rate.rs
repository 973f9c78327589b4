//! The windows of `aggregate.rate`, as one operation.
//!
//! That function gives `aggregateWindow` the steps `mean |> group |> experimental.group |> sum`, which make a table for
//! each window of each series. The planner replaces the chain by [`SumOfMeans`], which keeps one sum for each window of
//! each group.

use std::collections::hash_map::Entry;

use foldhash::{HashMap, HashMapExt};

use super::reducers::{Reduce, Reducer};
use super::window::require_bounds;
use crate::error::Result;
use crate::memory::{Reservation, check_memory};
use crate::stream::{Bounds, Input, KeyShape, Operation, RunContext, Tables};
use crate::table::{Column, GroupKey, TIME, Table, VALUE, is_bound};
use crate::value::Name;
use crate::vector::{Type, Vector};
use crate::windows::{WindowBatch, WindowCounter, WindowGrid, WindowRules};

/// Takes the mean of `_value` in each window of each table, and adds these up over each group. The input tables must
/// have the range of their stream, and neither `_time` nor `_value` in their keys.
pub(crate) struct SumOfMeans {
    pub grid: WindowGrid,
    /// Neither `_time` nor `_value` is among them.
    pub group_columns: Vec<Name>,
}

/// A window and its value, which is `None` if it has no number.
#[derive(Clone, Copy)]
struct WindowValue {
    /// The start and the stop. The stop alone would not do, because the rows outside the range have a window of their
    /// own, which ends with the last one.
    bounds: (i64, i64),
    value: Option<f64>,
}

/// The sums of one group.
struct GroupSums {
    /// The columns of the key, in the order of the group's first table.
    key: Table,
    /// Sorted by their bounds.
    windows: Vec<WindowValue>,
    memory: Reservation,
}

impl SumOfMeans {
    /// The mean of each window of a table, sorted by the windows' bounds.
    fn means(
        &self,
        table: &Table,
        bounds: Bounds,
        counter: &mut WindowCounter<'_>,
        run: RunContext<'_>,
    ) -> Result<Vec<WindowValue>> {
        let rules = WindowRules {
            keeps_empty: true,
            as_tables: true,
        };
        let times = table.typed_column(TIME, Type::Time)?;
        let mut assignment = self
            .grid
            .assign(times, table.rows, bounds, rules, counter)?;

        let mean = Reduce::new(Reducer::Mean, VALUE.into());
        let mut means = Vec::new();
        while let Some(WindowBatch { order, windows }) = assignment.next_batch()? {
            run.check()?;
            check_memory(size_of::<WindowValue>() * (means.len() + 2 * windows.len()))?;

            let ranges: Vec<_> = windows.iter().map(|window| window.rows.clone()).collect();
            let operands = mean.operands(table, order.as_deref())?;
            let values = mean.aggregate(&operands, &ranges, run)?.values;
            let floats = values.floats(windows.len());
            means.extend(windows.iter().enumerate().map(|(row, window)| WindowValue {
                bounds: (window.start, window.stop),
                value: values.is_valid(row).then(|| floats[row]),
            }));
        }
        Ok(means)
    }

    /// A table without rows, whose columns are the key of the group to which `table` belongs.
    fn group_key(&self, table: Table) -> Table {
        let columns = table.columns.into_iter().filter(|column| {
            column.in_key && (is_bound(&column.name) || self.group_columns.contains(&column.name))
        });
        Table::new(columns.collect(), 0)
    }
}

impl GroupSums {
    fn new(key: Table) -> Result<Self> {
        Ok(Self {
            // The hash table has a copy of the key.
            memory: Reservation::with_bytes(size_of::<Self>() + 2 * key.overhead_bytes())?,
            key,
            windows: Vec::new(),
        })
    }

    /// Adds the means of one table. All tables have the same windows, apart from that of the rows outside the range.
    fn add(&mut self, means: Vec<WindowValue>) -> Result<()> {
        if self.windows.is_empty() {
            self.memory.add(size_of_val(&means[..]))?;
            self.windows = means;
            return Ok(());
        }

        let mut index = 0;
        for mean in means {
            let rest = self.windows[index..].iter();
            index += rest.take_while(|sum| sum.bounds < mean.bounds).count();
            match self.windows.get_mut(index) {
                Some(sum) if sum.bounds == mean.bounds => {
                    sum.value = match (sum.value, mean.value) {
                        (Some(sum), Some(mean)) => Some(sum + mean),
                        (sum, mean) => sum.or(mean),
                    };
                }
                _ => self.windows.insert(index, mean),
            }
        }
        Ok(())
    }

    fn into_table(self) -> Result<Table> {
        let sums = self.windows.iter().map(|window| window.value);
        let stops = self.windows.iter().map(|window| window.bounds.1);
        let results = vec![
            Column::new(VALUE, Vector::from_options(Type::Float, sums)?),
            Column::new(TIME, Vector::new(Type::Time, stops.collect(), None)?),
        ];
        Ok(self.key.into_aggregate(results, self.windows.len()))
    }
}

impl Operation for SumOfMeans {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        let run = input.run;
        let bounds = require_bounds(input.bounds)?;
        let mut counter = WindowCounter::new(run);
        // Only regular expressions and functions have interior state, and no key holds one.
        #[allow(clippy::mutable_key_type)]
        let mut groups: HashMap<GroupKey, GroupSums> = HashMap::new();

        for table in input.tables {
            let table = table?;
            let means = self.means(&table, bounds, &mut counter, run)?;
            if means.is_empty() {
                continue;
            }

            let key = self.group_key(table);
            let group = match groups.entry(GroupKey::from_table(&key)) {
                Entry::Occupied(entry) => entry.into_mut(),
                Entry::Vacant(entry) => entry.insert(GroupSums::new(key)?),
            };
            group.add(means)?;
        }

        let mut groups: Vec<_> = groups.into_iter().collect();
        groups.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
        Ok(Box::new(
            groups.into_iter().map(|(_, group)| group.into_table()),
        ))
    }

    fn key(&self, _: KeyShape) -> KeyShape {
        KeyShape::Tags
    }
}
