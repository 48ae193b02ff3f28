//! `man-pages`: generates the manual from the same definitions as `--help`.

use std::fs;
use std::path::Path;

use peat_gateway_cli::{Exit, Failure};

/// Writes `peat-gateway.1`, and a page such as `peat-gateway-org-create.1` for each subcommand.
///
/// # Errors
/// The directory can't be created or written.
pub(super) fn write(command: clap::Command, directory: &Path) -> Result<(), Failure> {
    let written =
        fs::create_dir_all(directory).and_then(|()| clap_mangen::generate_to(command, directory));
    written.map_err(|error| {
        let why = format!("could not write the man pages to {}: {error}", directory.display());
        Failure::new(Exit::Failed, why)
    })
}
