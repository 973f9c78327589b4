//! The list of the clients that write to this node, each with its last problems. A small device has no log in which its
//! owner could read why its points do not arrive.
//!
//! Anybody can add to the list, and a request may have a secret in any place. The list is therefore bounded, and keeps
//! no text of a body except the names of stored measurements and fields.

mod advice;
mod clock;
mod list;
mod problem;
mod sender;
mod times;
mod token_uses;

pub use advice::{Explanation, explain};
pub use list::{Client, ClientList, LastProblem, Listing};
pub use problem::{LineFault, Problem, Receipt};
pub use sender::{Destination, Protocol, Sender, SenderLogin};
pub use times::TimeCheck;
pub use token_uses::{TokenUseSaver, load_token_uses};
