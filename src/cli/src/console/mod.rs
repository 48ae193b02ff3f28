//! What every command needs: failures with exit codes, standard output, and the files that users pass.

pub mod credential_files;
mod failure;
pub(crate) mod output;
pub(crate) mod plain_http;

pub(crate) use failure::exit_of;
pub use failure::{Failure, required_org};
pub(crate) use peat_gateway_host::causes::chain;
pub(crate) use peat_gateway_host::exit::Exit;
