//! Streams a snapshot without writing to this node's disk, buffering only one block.
//!
//! The header comes first and holds the number of rows, so the view is read twice: once to count,
//! once to write. Old rows that are visible to the view stay on disk in the meantime.

use std::io::Write;
use std::path::Path;

use peat_gateway_proto::stored as proto;
use peat_gateway_state::apply::transit;
use peat_gateway_state::hash::StateHash;
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::{Family, ReadError, codec};

use super::format::{BlockWriter, header_region};
use super::header::header_of;
use super::loaded::AddRow;
use crate::store::core::Core;
use crate::store::error::StoreError;
use crate::store::view::{View, full_key};
use peat_gateway_host::causes::chain;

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
    write(&header, to, |add| {
        Family::ALL
            .into_iter()
            .try_for_each(|family| view.each_row(family, |key, value| add(family, key, value)))
    })
}

/// Writes a snapshot with only the rows that carry a stopped organization to a new cluster.
///
/// # Errors
/// Same as [`stream`].
pub(in crate::store) fn stream_organization(
    core: &Core,
    view: &View,
    org: &OrgId,
    to: &mut dyn Write,
) -> Result<(), StoreError> {
    let mut header = header_of(core, view)?;
    let mut hash = StateHash::default();
    let unreadable = |error: ReadError| StoreError::Snapshot(chain(&error));
    transit::each_row(view, org, &mut |space, key, value| {
        hash.add(space, key, value);
        header.rows += 1;
        Ok(())
    })
    .map_err(unreadable)?;
    header.state_hash = codec::encode(&hash).into();
    write(&header, to, |add| {
        let written = transit::each_row(view, org, &mut |space, key, value| {
            add(space.family(), &full_key(space, key), value).map_err(Failure::Write)
        });
        written.map_err(|failure| match failure {
            Failure::Read(error) => unreadable(error),
            Failure::Write(error) => error,
        })
    })
}

/// Why rows weren't copied.
enum Failure {
    Read(ReadError),
    Write(StoreError),
}

impl From<ReadError> for Failure {
    fn from(error: ReadError) -> Self {
        Self::Read(error)
    }
}

/// Writes the header, the rows that `fill` adds, and the trailer.
fn write(
    header: &proto::SnapshotHeader,
    to: &mut dyn Write,
    fill: impl FnOnce(&mut AddRow<'_>) -> Result<(), StoreError>,
) -> Result<(), StoreError> {
    let region = header_region(header)?;
    let destination = Path::new("the stream");
    to.write_all(&region).map_err(StoreError::file("write", destination))?;
    let mut blocks = BlockWriter::new(to, destination);
    fill(&mut |family, key, value| blocks.add(family, key, value))?;
    blocks.end(&region)?.flush().map_err(StoreError::file("write", destination))
}
