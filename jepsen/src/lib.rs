//! A Jepsen-style chaos suite for peat-gateway. It is not the Jepsen library.
//!
//! ```text
//!   clients, mesh nodes ──► switch ──► real gateway nodes, each with a separate disk ──► sinks
//!        │                    ▲                     ▲                                      │
//!        │                    └────── faults ───────┘                                      │
//!        └───────────────────────► history ◄───────────────────────────────────────────────┘
//!                                     │
//!                                  checkers ──► true, false or unknown; an HTML report
//! ```
//!
//! The suite sees the product as a user does: processes, their HTTP API, what sinks receive. The
//! suite's model shares no code with the product.

pub mod check;
pub mod cli;
pub mod doctor;
pub mod harness;
pub mod history;
mod lasting;
pub mod load;
pub mod modes;
pub mod mutants;
pub mod nemesis;
mod porcupine;
pub mod random;
pub mod report;
pub mod run;
pub mod settings;
pub mod terminal;

pub use porcupine::{Porcupine, PorcupineBuild};
