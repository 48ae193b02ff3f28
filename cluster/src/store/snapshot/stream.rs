//! Streams a snapshot without writing to this node's disk, buffering only one block.
//!
//! The header comes first and holds the number of rows, so the view is read twice: once to count,
//! once to write. Old rows that are visible to the view stay on disk in the meantime.

use std::io::Write;
use std::path::Path;

use peat_gateway_state::Family;

use super::file::header_of;
use super::format::{BlockWriter, header_region};
use crate::store::core::Core;
use crate::store::error::StoreError;
use crate::store::view::View;

/// Writes a snapshot of a view, in the format of a snapshot file.
///
/// # Errors
/// The rows can't be read, or `to` failed. The bytes written so far are a truncated snapshot, which
/// a reader rejects.
pub(in crate::store) fn stream(
    core: &Core,
    view: &View,
    to: &mut dyn Write,
) -> Result<(), StoreError> {
    let mut header = header_of(core, view)?;
    for family in Family::ALL {
        view.each_row(family, |_, _| {
            header.rows += 1;
            Ok(())
        })?;
    }
    let region = header_region(&header)?;
    let destination = Path::new("the stream");
    to.write_all(&region).map_err(StoreError::file("write", destination))?;
    let mut blocks = BlockWriter::new(to, destination);
    for family in Family::ALL {
        view.each_row(family, |key, value| blocks.add(family, key, value))?;
    }
    let to = blocks.end(&region)?;
    to.flush().map_err(StoreError::file("write", destination))
}
