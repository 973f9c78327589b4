//! Collects tables and merges those with the same key.

use foldhash::{HashMap, HashMapExt};

use super::{Hold, Run, Tables};
use crate::error::Result;
use crate::table::{GroupKey, Table, concat};
use crate::vector::Cell;

pub(crate) struct Merger<'a> {
    run: Run<'a>,
    held: Hold<'a>,
    places: HashMap<GroupKey, usize>,
    /// The tables of each key in the order of their arrival, and their bytes.
    groups: Vec<(Vec<Table>, usize)>,
}

impl<'a> Merger<'a> {
    pub fn new(run: Run<'a>) -> Self {
        Self {
            run,
            held: run.hold(),
            places: HashMap::new(),
            groups: Vec::new(),
        }
    }

    /// Adds a table whose key columns need not be constant.
    pub fn add(&mut self, table: Table) -> Result<()> {
        let budget = self.run.budget;
        table.split(budget, |part| self.push(part).map(drop))
    }

    /// Adds a table, and returns the number of its key. Keys are numbered by their first appearance.
    pub fn push(&mut self, table: Table) -> Result<usize> {
        self.run.check()?;
        let key = GroupKey::of(&table);
        let bytes = table.bytes() + key.bytes();
        self.held.add(bytes)?;
        let place = *self.places.entry(key).or_insert(self.groups.len());
        if place == self.groups.len() {
            self.groups.push((Vec::with_capacity(1), 0));
        }
        self.groups[place].0.push(table);
        self.groups[place].1 += bytes;
        Ok(place)
    }

    /// The merged tables, sorted by key.
    pub fn finish(self) -> Tables<'a> {
        let run = self.run;
        self.finish_with(move |tables| concat(tables, Cell::Null, run))
    }

    /// Like [`Merger::finish`], with another way to make one table of those with the same key.
    pub fn finish_with(
        self,
        mut merge: impl FnMut(Vec<Table>) -> Result<Table> + 'a,
    ) -> Tables<'a> {
        let Self {
            mut held,
            mut groups,
            places,
            ..
        } = self;
        let mut places: Vec<_> = places.into_iter().collect();
        places.sort_unstable();
        Box::new(places.into_iter().map(move |(_, place)| {
            let (tables, bytes) = std::mem::take(&mut groups[place]);
            let merged = merge(tables);
            held.release(bytes);
            merged
        }))
    }
}
