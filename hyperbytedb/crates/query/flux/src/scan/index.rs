//! Lists tag keys or the values of a tag, from the series index where that is possible.
//!
//! The planner substitutes this for the pipelines behind `schema.tagKeys` and `schema.tagValues`. As in InfluxDB, the
//! index may also list names that have no point in the exact range, and measurements are listed for all time.

use std::collections::BTreeSet;

use super::{Scan, tag};
use crate::error::Result;
use crate::memory::Reservation;
use crate::storage::{Aggregate, AggregateFunction, FIELD, MEASUREMENT, Read};
use crate::stream::{Bounds, Input, KeyShape, Operation, RunContext, Tables};
use crate::table::{Column, START, STOP, Table, VALUE};
use crate::value::Name;
use crate::vector::Vector;

/// The values of one tag, or the tag keys, as one table.
pub(crate) struct IndexScan {
    pub read: Read,
    /// `None` asks for the keys.
    pub tag: Option<Name>,
}

impl IndexScan {
    /// Returns true if the listing must come from the points of the exact range. InfluxDB does that when it would have
    /// to know values, or which series has which field, since its index knows neither.
    fn needs_points(&self) -> bool {
        let lists_fields = self.tag.as_deref() == Some(FIELD);
        let predicate = &self.read.predicate;
        predicate.tests_values()
            || predicate.tests_key(&|key| key == FIELD || (lists_fields && key != MEASUREMENT))
    }

    fn names(&self, run: RunContext<'_>) -> Result<Vec<String>> {
        if !self.needs_points() {
            return match self.tag.as_deref() {
                None => run.storage.tag_keys(&self.read),
                Some(MEASUREMENT) => run.storage.tag_values(
                    &Read {
                        start_ns: i64::MIN,
                        stop_ns: i64::MAX,
                        ..self.read.clone()
                    },
                    MEASUREMENT,
                ),
                Some(key) => run.storage.tag_values(&self.read, key),
            };
        }

        let scan = Scan {
            aggregate: Some(
                Aggregate::whole(AggregateFunction::Any)
                    .by_tags(self.tag.as_ref().map(std::slice::from_ref)),
            ),
            ..Scan::new(0, self.read.clone())
        };

        let mut names = BTreeSet::new();
        let mut reservation = Reservation::new();
        for series in scan.series(&self.read, run)?.0 {
            let series = series?;
            run.check()?;
            let keys = series
                .tags
                .iter()
                .filter(|_| self.tag.is_none())
                .map(|(key, _)| &**key);
            for name in keys.chain(self.tag.as_ref().map(|key| tag(&series, key))) {
                if !names.contains(name) {
                    reservation.add(name.len() + size_of::<String>())?;
                    names.insert(name.to_string());
                }
            }
        }
        Ok(names.into_iter().collect())
    }
}

impl Operation for IndexScan {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        let mut names = self.names(input.run)?;
        names.sort_unstable();
        names.dedup();
        let fixed = [START, STOP, FIELD, MEASUREMENT]
            .into_iter()
            .filter(|_| self.tag.is_none());
        let all: Vec<&str> = fixed.chain(names.iter().map(String::as_str)).collect();
        let table = Table::new(
            vec![Column::new(
                VALUE,
                Vector::from_strings(all.iter().copied())?,
            )],
            all.len(),
        );
        Ok(Box::new(std::iter::once(Ok(table))))
    }

    fn key(&self, _: KeyShape) -> KeyShape {
        KeyShape::Tags
    }

    fn bounds(&self, _: Option<Bounds>) -> Option<Bounds> {
        Some(Bounds {
            start: self.read.start_ns,
            stop: self.read.stop_ns,
        })
    }
}
