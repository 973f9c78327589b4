//! `hyperbytedb correct`: removes, changes and renames stored values, with a preview and an undo.
//!
//! The command plans a whole correction before it changes anything, and saves the plan in a file. It then sends the plan
//! to the node in steps. The node makes a change only if its values still have the contents that the plan expects, so a
//! client's write wins, and a step can be repeated.
//!
//! | module | job |
//! |---|---|
//! | `point`, `error`, `codec` | points in memory, the errors, and the binary form of values |
//! | `statement` | what a statement makes of one point |
//! | `batch` | changes, in the portions that are stored and sent |
//! | `node` | the requests, and their repetition |
//! | `plan` | reads the points, and turns them into batches |
//! | `journal` | the file, with the plan and the outcomes of its steps |
//! | `passes` | sends the steps of a correction or of an undo |
//! | `effects` | what a run does to the measurements, for the advice that follows it |
//! | `roll_ups`, `report` | the output |
//! | `command` | the options, and the order of all this |

mod batch;
mod codec;
mod command;
mod effects;
mod error;
mod journal;
mod node;
mod passes;
mod plan;
mod point;
mod report;
mod roll_ups;
mod statement;

pub use command::{CorrectCommand, run};
