//! Reads that stay open across the other steps of a history. Each must go on seeing the state in which it began, which the
//! history has compared with its model.

use std::collections::BTreeSet;

use storage::{
    DuplicateCheck, Engine, IndexBudget, PointOrder, SeriesFilter, StorageError, TableSnapshot,
    TimeSpan,
};

use super::{HOSTS, PointMap, read_points, table_name};
use crate::common::series_label;

pub struct HeldRead {
    snapshot: TableSnapshot,
    policy: usize,
    measurement: usize,
    expected: PointMap,
}

impl HeldRead {
    /// `None` if the measurement does not exist. The snapshot is first read after later steps.
    pub fn begin(
        engine: &Engine,
        policy: usize,
        measurement: usize,
    ) -> Result<Option<Self>, String> {
        let name = table_name(policy, measurement);
        let snapshot = engine
            .table_snapshot(&name, TimeSpan::ALL)
            .map_err(to_message)?;
        let view = engine.read_view(&name, TimeSpan::ALL).map_err(to_message)?;

        let Some((snapshot, view)) = snapshot.zip(view) else {
            return Ok(None);
        };
        Ok(Some(Self {
            snapshot,
            policy,
            measurement,
            expected: read_points(&view, policy, measurement)?,
        }))
    }

    pub fn check(&self) -> Result<(), String> {
        let whole = self.snapshot.view(TimeSpan::ALL);
        self.compare(
            "as a whole",
            &read_points(&whole, self.policy, self.measurement)?,
        )?;
        self.compare("host by host", &self.read_by_host()?)?;
        self.check_series()?;
        self.check_export()
    }

    /// Reads in parts, as a large query does.
    fn read_by_host(&self) -> Result<PointMap, String> {
        let mut points = PointMap::new();
        for host in HOSTS {
            let filter = SeriesFilter::Equal {
                key: "host".into(),
                value: host.into(),
            };
            let mut view = self.snapshot.view(TimeSpan::ALL);
            view.select(view.matching_series(&filter, &IndexBudget::unlimited()));
            view.examine_overlaps(DuplicateCheck::Thorough, |_| Ok(()))
                .map_err(to_message)?;

            for part in view.split_by_merging().unwrap_or_else(|| vec![view]) {
                points.extend(read_points(&part, self.policy, self.measurement)?);
            }
        }
        Ok(points)
    }

    fn check_series(&self) -> Result<(), String> {
        let view = self.snapshot.view(TimeSpan::ALL);
        let ids = view
            .series_with_points(&view.series())
            .map_err(to_message)?;
        let found: BTreeSet<String> = view
            .table
            .with_series(|index| ids.iter().map(|id| series_label(&index.tags(id))).collect());

        let expected: BTreeSet<String> = self.expected.keys().map(|key| key.2.clone()).collect();
        if found != expected {
            return Err(format!(
                "a held read has the series {found:?}, not {expected:?}"
            ));
        }
        Ok(())
    }

    fn check_export(&self) -> Result<(), String> {
        let mut found = BTreeSet::new();
        let mut add = |table: points::Table| {
            let labels = table
                .series_indexes
                .iter()
                .map(|index| series_label(&table.series[*index as usize]));
            found.extend(labels.zip(table.times.iter().copied()));
            true
        };
        self.snapshot
            .visit_points(None, PointOrder::BySeries, usize::MAX, &mut add)
            .map_err(to_message)?;

        let expected: BTreeSet<(String, i64)> = self
            .expected
            .keys()
            .map(|key| (key.2.clone(), key.3))
            .collect();
        match expected.symmetric_difference(&found).next() {
            Some(point) => Err(format!("the export of a held read differs in {point:?}")),
            None => Ok(()),
        }
    }

    fn compare(&self, method: &str, found: &PointMap) -> Result<(), String> {
        let mut keys = self.expected.keys().chain(found.keys());
        match keys.find(|key| self.expected.get(*key) != found.get(*key)) {
            Some(key) => Err(format!(
                "a held read has changed when read {method}: {key:?} was {:?}, and is {:?}",
                self.expected.get(key),
                found.get(key)
            )),
            None => Ok(()),
        }
    }
}

fn to_message(error: StorageError) -> String {
    error.to_string()
}
