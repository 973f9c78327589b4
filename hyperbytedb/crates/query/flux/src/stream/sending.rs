//! Makes a step that sends requests run exactly once, whatever follows it.

use std::sync::{Arc, OnceLock};

use super::{Bounds, Input, KeyShape, Operation, Tables};
use crate::error::Result;
use crate::memory::Reservation;
use crate::table::Table;

/// An operation whose function may call `http.post`. The planner cannot see what is inside, so it neither skips, moves
/// nor copies it. Its tables are kept, because `findRecord` and the results may each ask for them.
pub(crate) struct Sending {
    operation: Arc<dyn Operation>,
    /// The graph of a script that sends is built anew for each run.
    output: OnceLock<(Vec<Table>, Reservation)>,
}

impl Sending {
    pub fn new(operation: Arc<dyn Operation>) -> Self {
        Self {
            operation,
            output: OnceLock::new(),
        }
    }
}

impl Operation for Sending {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        let (tables, _) = match self.output.get() {
            Some(output) => output,
            None => {
                let mut tables = Vec::new();
                let mut reservation = Reservation::new();
                for table in self.operation.open(input)? {
                    let table = table?;
                    reservation.add(table.overhead_bytes())?;
                    tables.push(table);
                }
                self.output.get_or_init(|| (tables, reservation))
            }
        };
        Ok(Box::new(tables.iter().cloned().map(Ok)))
    }

    fn key(&self, input: KeyShape) -> KeyShape {
        self.operation.key(input)
    }

    fn bounds(&self, input: Option<Bounds>) -> Option<Bounds> {
        self.operation.bounds(input)
    }
}
