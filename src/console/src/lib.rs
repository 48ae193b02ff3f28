//! What command-line programs share: failures with exit codes, standard output, and the files that users pass.
//!
//! It is separate from the CLI, whose offline commands link RocksDB, so that the simulated device doesn't have to.

pub mod credential_files;
mod failure;
pub mod output;
pub mod plain_http;

pub use failure::{Failure, exit_of, required_org};
pub use peat_gateway_host::causes::chain;
pub use peat_gateway_host::exit::Exit;
