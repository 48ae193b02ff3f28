//! Compares materialized documents with the `automerge` crate. `PEAT_TEST_SEED=N` selects one random history,
//! and `PEAT_TEST_HISTORIES=N` sets their number.

mod age;
mod conflicts;
mod differential;
mod fleet;
mod golden;
mod hostile_input;
mod load;
mod malformed;
mod replay;
