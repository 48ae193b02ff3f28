//! The paths that this crate exported before its modules became crates. New code should depend on those crates.

use std::path::Path;

use crate::measure::LoadRequest;

pub use peat_gateway_api as api;
pub use peat_gateway_cdc as cdc;
pub use peat_gateway_config as config;
pub use peat_gateway_config::telemetry;
pub use peat_gateway_control as service;
pub use peat_gateway_control::{backup, notices};
pub use peat_gateway_keys as keys;
pub use peat_gateway_leader as leader;
pub use peat_gateway_observer as mesh;

/// What [`crate::cli`] re-exports.
pub(crate) mod cli_exports {
    #[expect(deprecated, reason = "released names")]
    pub use peat_gateway_cli::{
        Answer, Call, CallError, Client, Connection, Exit, Failure, Format, STREAM_STALL_TIMEOUT,
        Session, Streamed, chain, parse_and_run, tool,
    };
}

/// What [`crate::measure`] re-exports.
pub(crate) mod measure {
    pub use crate::measure::{LoadRequest as Order, LoadResult as Done};
}

#[doc(hidden)]
impl LoadRequest {
    pub fn place(&self, directory: &Path) -> std::io::Result<()> {
        self.submit(directory)
    }
}
