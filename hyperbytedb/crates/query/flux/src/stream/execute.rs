//! Runs a graph of operations.
//!
//! A stream is opened when its first table is wanted. After every table, the executor checks the budget, so an
//! operation needs its own checks only within long loops. It also attributes errors to the call that created the
//! stream.
//!
//! A stream with several consumers runs once, to its end, and its tables are cached until the last consumer is done.
//! That also makes a shared `to` write only once. Scans are not cached: they read the same snapshot again
//! (`snapshots`).

use std::cell::RefCell;
use std::rc::Rc;

use foldhash::{HashMap, HashMapExt, HashSet, HashSetExt};

use super::{Input, RunContext, Snapshots, Stream, Tables, joint_bounds};
use crate::error::Result;
use crate::memory::{Reservation, check_memory};
use crate::scan::Scan;
use crate::table::Table;

/// The streams that `roots` need, each once and after its inputs.
pub(crate) fn topological_order(roots: &[Stream]) -> Vec<&Stream> {
    let mut seen = HashSet::new();
    let mut order = Vec::new();
    let mut pending: Vec<_> = roots.iter().rev().map(|root| (root, false)).collect();
    while let Some((stream, is_ready)) = pending.pop() {
        if is_ready {
            order.push(stream);
        } else if seen.insert(stream.id()) {
            pending.push((stream, true));
            pending.extend(stream.inputs.iter().rev().map(|input| (input, false)));
        }
    }
    order
}

/// How often each stream is a root or an input, by its id.
pub(crate) fn count_uses(roots: &[Stream]) -> HashMap<usize, usize> {
    let mut uses = HashMap::new();
    for used in topological_order(roots)
        .into_iter()
        .flat_map(|stream| &stream.inputs)
        .chain(roots)
    {
        *uses.entry(used.id()).or_default() += 1;
    }
    uses
}

/// A stream with several consumers.
struct SharedStream {
    users_left: usize,
    /// `None` before the first consumer opens the stream, and after the last one has.
    tables: Option<Rc<CachedTables>>,
}

struct CachedTables {
    tables: Vec<Table>,
    _memory: Reservation,
}

/// Opens the streams of one graph. Clones share the cache and the snapshots.
#[derive(Clone)]
pub(crate) struct Executor<'a> {
    run: RunContext<'a>,
    shared: Rc<RefCell<HashMap<usize, SharedStream>>>,
    snapshots: Rc<Snapshots>,
}

impl<'a> Executor<'a> {
    pub fn new(roots: &[Stream], run: RunContext<'a>) -> Self {
        Self::with_snapshots(roots, run, Rc::new(Snapshots::new(roots)))
    }

    /// An executor that reads the same points as the one from which `snapshots` comes.
    pub fn with_snapshots(roots: &[Stream], run: RunContext<'a>, snapshots: Rc<Snapshots>) -> Self {
        let shared = count_uses(roots).into_iter().filter(|&(_, uses)| uses > 1);
        let shared = shared.map(|(id, users_left)| {
            (
                id,
                SharedStream {
                    users_left,
                    tables: None,
                },
            )
        });
        Self {
            run,
            shared: Rc::new(RefCell::new(shared.collect())),
            snapshots,
        }
    }

    /// Releases the snapshots that no root after the one with this index needs.
    pub fn finish_result(&self, result: usize) {
        self.snapshots.finish_result(result);
    }

    /// The tables of a stream. Nothing happens until the first one is wanted.
    pub fn tables(&self, stream: &'a Stream) -> Tables<'a> {
        self.lazily(stream, Self::open)
    }

    fn lazily(
        &self,
        stream: &'a Stream,
        open: fn(&Self, &'a Stream) -> Result<Tables<'a>>,
    ) -> Tables<'a> {
        let executor = self.clone();
        let mut opened: Option<Tables<'a>> = None;
        let mut next = move || -> Result<Option<Table>> {
            let tables = match &mut opened {
                Some(tables) => tables,
                None => opened.insert(open(&executor, stream)?),
            };
            let table = tables.next().transpose()?;
            match &table {
                Some(table) => check_memory(table.overhead_bytes())?,
                None => *tables = Box::new(std::iter::empty()),
            }
            executor.run.check()?;
            Ok(table)
        };
        Box::new(std::iter::from_fn(move || {
            crate::with_stack(&mut next)
                .map_err(|error| error.in_call(stream.function, stream.span))
                .transpose()
        }))
    }

    /// Opens a stream, through the cache if it is shared.
    fn open(&self, stream: &'a Stream) -> Result<Tables<'a>> {
        let cached = self
            .shared
            .borrow()
            .get(&stream.id())
            .map(|shared| shared.tables.clone());
        let cached = match cached {
            Some(Some(cached)) => cached,
            // A snapshot can be read again, which needs no memory.
            Some(None) if stream.operation::<Scan>().is_none() => {
                let mut tables = Vec::new();
                let mut reservation = Reservation::new();
                for table in self.lazily(stream, Self::open_operation) {
                    let table = table?;
                    reservation.add(table.overhead_bytes())?;
                    tables.push(table);
                }
                Rc::new(CachedTables {
                    tables,
                    _memory: reservation,
                })
            }
            _ => return self.open_operation(stream),
        };
        if let Some(shared) = self.shared.borrow_mut().get_mut(&stream.id()) {
            shared.users_left = shared.users_left.saturating_sub(1);
            shared.tables = (shared.users_left > 0).then(|| cached.clone());
        }
        Ok(Box::new(
            (0..cached.tables.len()).map(move |index| Ok(cached.tables[index].clone())),
        ))
    }

    fn open_operation(&self, stream: &'a Stream) -> Result<Tables<'a>> {
        let mut inputs = stream.inputs.iter().map(|input| self.tables(input));
        stream.operation.open(Input {
            run: self.run,
            tables: inputs
                .next()
                .unwrap_or_else(|| Box::new(std::iter::empty())),
            others: inputs.collect(),
            key: stream.input_key(),
            bounds: joint_bounds(&stream.inputs),
            snapshots: self.snapshots.clone(),
        })
    }
}
