//! Gives the parts of a [fused](super::FusedSteps) run the columns that a merge would have given them.
//!
//! Which columns those are is known only when all parts have been seen. A run therefore records the layout of each part
//! after each step. If parts with one key differ, the next run pads them to the layout of their merged table.
//!
//! A step may have a table for each of a million series, and their parts rarely differ. Of most tables, a run therefore
//! keeps only a hash. If the parts of such a table do differ, the next run records them, and the one after that pads them.

use std::hash::{BuildHasher, Hash, Hasher};

use foldhash::fast::RandomState;
use foldhash::{HashMap, HashMapExt, HashSet};

use crate::error::Result;
use crate::memory::Reservation;
use crate::scan::sort_tags;
use crate::table::{Column, GroupKey, Table};
use crate::value::{Name, Value};
use crate::vector::{Type, Vector};

/// The memory of a [`Variant`], with its entry in the map and without its key.
const VARIANT_BYTES: usize = 96;
/// The memory of an entry of [`Layouts::first_layouts`] or [`Layouts::uneven_tables`].
const ENTRY_BYTES: usize = 40;
/// The number of tables of each step whose variants are recorded before they are known to have several.
const MAX_RECORDED_TABLES: usize = 256;

/// The table that a merge would build: the index of the step, and the hash of the key.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct MergedTable {
    step_index: usize,
    key_hash: u64,
}

/// Columns that hold only nulls, and [`Table::absent_key`].
struct Layout {
    columns: Vec<Column>,
    absent_key: Vec<Name>,
}

/// The parts of a merged table that have one layout.
struct Variant {
    layout_hash: u64,
    /// The lowest key that one of them had before the step, which decides their position in the table.
    earlier_key: Option<GroupKey>,
}

/// The layouts of the current run, and the paddings that the earlier runs have found.
pub(super) struct Layouts {
    hasher: RandomState,
    by_hash: HashMap<u64, Layout>,
    /// The hash of the layout of the first part, by the hash of its table.
    first_layouts: HashMap<u64, u64>,
    /// The number of tables so far, by the index of the step.
    table_counts: HashMap<usize, usize>,
    /// In the order of their arrival. A table has all its variants here, or none.
    variants: HashMap<MergedTable, Vec<Variant>>,
    run_memory: Reservation,
    /// The columns of a merged table, with the values for the parts that lack them.
    paddings: HashMap<MergedTable, Vec<Column>>,
    /// The tables whose parts have differed in a run that did not record their variants.
    uneven_tables: HashSet<MergedTable>,
    padding_memory: Reservation,
}

impl Layouts {
    pub fn new() -> Self {
        Self {
            hasher: RandomState::default(),
            by_hash: HashMap::new(),
            first_layouts: HashMap::new(),
            table_counts: HashMap::new(),
            variants: HashMap::new(),
            run_memory: Reservation::new(),
            paddings: HashMap::new(),
            uneven_tables: HashSet::default(),
            padding_memory: Reservation::new(),
        }
    }

    /// The table to which a part with this key belongs after a step.
    pub fn merged_table(&self, step_index: usize, key: &GroupKey) -> MergedTable {
        let mut hasher = self.hasher.build_hasher();
        key.hash(&mut hasher);
        key.names().for_each(|name| name.hash(&mut hasher));
        MergedTable {
            step_index,
            key_hash: hasher.finish(),
        }
    }

    /// Gives a part the columns that the earlier runs have found for its table, in their order.
    pub fn pad(&self, table: MergedTable, part: &mut Table) {
        if let Some(padding) = self.paddings.get(&table) {
            let columns = std::mem::replace(&mut part.columns, padding.clone());
            part.put_all(columns);
        }
    }

    /// Records the layout of those columns of a part that matter. Returns true if all parts of its table agree so far.
    pub fn record(
        &mut self,
        table: MergedTable,
        part: &Table,
        earlier_key: Option<&GroupKey>,
        matters: impl Fn(&Column) -> bool,
    ) -> Result<bool> {
        let columns = part.columns.iter().filter(|column| matters(column));
        let mut hasher = self.hasher.build_hasher();
        for column in columns.clone() {
            (&column.name, column.values.kind(), column.in_key).hash(&mut hasher);
        }
        part.absent_key.hash(&mut hasher);
        let layout_hash = hasher.finish();

        if !self.by_hash.contains_key(&layout_hash) {
            let layout = Layout {
                columns: columns.map(null_column).collect(),
                absent_key: part.absent_key.clone(),
            };
            self.run_memory
                .add(VARIANT_BYTES + size_of_val(&*layout.columns))?;
            self.by_hash.insert(layout_hash, layout);
        }

        let first_layout = self.first_layout(table, layout_hash)?;
        let Some(variants) = self.variants.get_mut(&table) else {
            let is_even = layout_hash == first_layout;
            if !is_even && self.uneven_tables.insert(table) {
                self.padding_memory.add(ENTRY_BYTES)?;
            }
            return Ok(is_even);
        };
        match variants
            .iter_mut()
            .find(|variant| variant.layout_hash == layout_hash)
        {
            Some(variant) if earlier_key < variant.earlier_key.as_ref() => {
                variant.earlier_key = earlier_key.cloned()
            }
            Some(_) => {}
            None => {
                self.run_memory
                    .add(VARIANT_BYTES + earlier_key.map_or(0, GroupKey::bytes))?;
                variants.push(Variant {
                    layout_hash,
                    earlier_key: earlier_key.cloned(),
                });
            }
        }
        Ok(variants.len() == 1)
    }

    /// The layout of a table's first part. If the part with `layout_hash` is the first, this also decides whether the
    /// table's variants are recorded.
    fn first_layout(&mut self, table: MergedTable, layout_hash: u64) -> Result<u64> {
        let table_hash = self.hasher.hash_one(table);
        if let Some(first) = self.first_layouts.get(&table_hash) {
            return Ok(*first);
        }
        self.run_memory.add(ENTRY_BYTES)?;
        self.first_layouts.insert(table_hash, layout_hash);

        let count = self.table_counts.entry(table.step_index).or_default();
        *count += 1;
        if *count <= MAX_RECORDED_TABLES || self.uneven_tables.contains(&table) {
            self.variants.insert(table, Vec::with_capacity(1));
        }
        Ok(layout_hash)
    }

    /// Ends a run that has seen all parts after this step, and derives their paddings. Returns false if some cannot be
    /// merged. `is_storage_group` tells whether the step merges with [`concat_series`](crate::scan::concat_series).
    pub fn derive_paddings(&mut self, step_index: usize, is_storage_group: bool) -> Result<bool> {
        let by_hash = std::mem::take(&mut self.by_hash);
        for (table, mut variants) in std::mem::take(&mut self.variants) {
            if table.step_index != step_index || variants.len() == 1 {
                continue;
            }

            variants.sort_by(|one, other| one.earlier_key.cmp(&other.earlier_key));
            let layouts: Vec<_> = variants
                .iter()
                .map(|variant| &by_hash[&variant.layout_hash])
                .collect();
            let Some(mut columns) = merged_columns(&layouts) else {
                return Ok(false);
            };
            if is_storage_group {
                let texts = columns
                    .iter_mut()
                    .filter(|column| column.values.kind() == Type::String);
                texts.for_each(|column| column.values = Vector::Constant(Value::from("")));
                sort_tags(&mut columns);
            }
            self.padding_memory
                .add(VARIANT_BYTES + size_of_val(&*columns))?;
            self.paddings.insert(table, columns);
        }
        self.first_layouts = HashMap::new();
        self.table_counts.clear();
        self.run_memory = Reservation::new();
        Ok(true)
    }
}

fn null_column(column: &Column) -> Column {
    Column {
        name: column.name.clone(),
        in_key: column.in_key,
        values: Vector::Constant(Value::TypedNull(column.values.kind())),
    }
}

/// The columns of all layouts in the order of their first appearance; `None` if they contradict each other.
fn merged_columns(layouts: &[&Layout]) -> Option<Vec<Column>> {
    let mut columns: Vec<Column> = Vec::new();
    let mut indexes = HashMap::new();
    for layout in layouts {
        if layout.absent_key != layouts[0].absent_key {
            return None;
        }
        for column in &layout.columns {
            let index = *indexes.entry(&column.name).or_insert(columns.len());
            match columns.get(index) {
                None => columns.push(column.clone()),
                Some(first) if first.values.kind() == column.values.kind() => {}
                Some(_) => return None,
            }
        }
    }
    Some(columns)
}
