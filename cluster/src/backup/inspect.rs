//! Reads an entire snapshot, describes its contents and verifies every byte.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufReader, Read};
use std::path::Path;

use peat_gateway_proto::stored as proto;
use peat_gateway_state::apply::transit;
use peat_gateway_state::hash::StateHash;
use peat_gateway_state::ids::NodeId;
use peat_gateway_state::record::{
    ClusterClock, ClusterKey, ClusterOrigin, ClusterSettings, Relocation,
};
use peat_gateway_state::{Space, codec};

use super::{Inspection, Progress, SnapshotError, SnapshotMember, SpaceUse, store_error};
use crate::raft::StoredMembership;
use crate::store::StoreError;
use crate::store::restore::{SnapshotReader, unwrapped};
use crate::wire::stored::stored_membership_from_stored;

/// Number of rows between progress reports.
const REPORT_ROWS: u64 = 4_096;
/// Size of the read buffer.
const BUFFER_BYTES: usize = 256 << 10;

/// Reads a snapshot file and verifies all of it.
///
/// # Errors
/// `Rejected` if the file is not a snapshot, is corrupt or truncated, or has a newer format.
pub fn inspect(
    path: &Path,
    progress: &mut dyn FnMut(Progress),
) -> Result<Inspection, SnapshotError> {
    let file = File::open(path).map_err(StoreError::file("open", path));
    let file = file.map_err(|error| store_error(&error))?;
    inspect_stream(BufReader::with_capacity(BUFFER_BYTES, file), progress)
}

/// Returns the move whose organization a snapshot file carries; `None` for a backup, or for a file that can't be read.
/// Reads only the first rows.
pub fn carried_move(path: &Path) -> Option<Relocation> {
    let file = BufReader::new(File::open(path).ok()?);
    let reader = SnapshotReader::read(unwrapped(file).ok()?).ok()?;
    let mut carried = None;
    let read = reader.each_row(|_, space, key, value| {
        carried = transit::announced(space, &key[1..], value);
        if space == Space::Cluster && carried.is_none() {
            Ok(())
        } else {
            Err(StoreError::Snapshot("the remaining rows aren't needed".to_owned()))
        }
    });
    read.err().and(carried)
}

/// Reads a snapshot from a stream and verifies all of it, through to the end of the stream.
///
/// # Errors
/// Same as [`inspect`].
pub fn inspect_stream(
    from: impl Read,
    progress: &mut dyn FnMut(Progress),
) -> Result<Inspection, SnapshotError> {
    let mut counted = CountingReader { from, bytes: 0 };
    let found = unwrapped(&mut counted).and_then(|snapshot| read(snapshot, progress));
    Ok(Inspection { bytes: counted.bytes, ..found.map_err(|error| store_error(&error))? })
}

/// Verifies a snapshot that is being downloaded. If the cluster is newer than this build, the snapshot is wrapped;
/// only the wrapper is verified then, and the result has no cluster ID.
///
/// # Errors
/// Same as [`inspect`].
pub fn inspect_download(
    from: impl Read,
    progress: &mut dyn FnMut(Progress),
) -> Result<Inspection, SnapshotError> {
    read(from, progress).map_err(|error| store_error(&error))
}

fn read(from: impl Read, progress: &mut dyn FnMut(Progress)) -> Result<Inspection, StoreError> {
    let mut counted = CountingReader { from, bytes: 0 };
    let reader = SnapshotReader::read(&mut counted)?;
    let header = reader.header().clone();
    let mut found = from_header(&header)?;
    let mut spaces = BTreeMap::<_, (u64, u64)>::new();
    let mut seen = Progress { rows: 0, rows_total: header.rows };
    progress(seen);
    reader.each_row(|_, space, key, value| {
        let (rows, bytes) = spaces.entry((space, space.row_kind(&key[1..]))).or_default();
        *rows += 1;
        *bytes += (key.len() + value.len()) as u64;
        if space == Space::Cluster {
            record(&mut found, &key[1..], value)?;
        }
        seen.rows += 1;
        if seen.rows.is_multiple_of(REPORT_ROWS) {
            progress(seen);
        }
        Ok(())
    })?;
    progress(seen);
    found.spaces = spaces
        .into_iter()
        .map(|((_, space), (rows, bytes))| SpaceUse { space, rows, bytes })
        .collect();
    found.bytes = counted.bytes;
    Ok(found)
}

/// Initializes an inspection from the snapshot's header.
fn from_header(header: &proto::SnapshotHeader) -> Result<Inspection, StoreError> {
    let corrupt = |what: &str| StoreError::Snapshot(format!("it is corrupt: {what}"));
    let membership = stored_membership_from_stored(header.membership.clone().unwrap_or_default())
        .map_err(|error| corrupt(&error.to_string()))?;
    let hash: StateHash =
        codec::decode_exact(&header.state_hash).map_err(|error| corrupt(&error.to_string()))?;
    let cluster_id = match header.cluster_id.len() {
        0 => None,
        16 => header.cluster_id[..].try_into().ok(),
        _ => return Err(corrupt("its cluster ID is not 16 bytes long")),
    };
    Ok(Inspection {
        format: header.format,
        cluster_id,
        applied_index: header.last_applied.as_ref().map_or(0, |id| id.index),
        applied_term: header.last_applied.as_ref().map_or(0, |id| id.term),
        members: members(&membership),
        state_hash: hash.digest(),
        command_version: None,
        seal_domain: None,
        key_check: Vec::new(),
        origin: None,
        clock_ms: 0,
        rows: header.rows,
        spaces: Vec::new(),
        bytes: 0,
    })
}

/// Adds the cluster's settings, origin or clock to the inspection, if the row holds one of them.
fn record(found: &mut Inspection, key: &[u8], value: &[u8]) -> Result<(), StoreError> {
    let wrong =
        |reason: codec::DecodeError| StoreError::Snapshot(format!("it is corrupt: {reason}"));
    if key == [ClusterKey::Settings as u8] {
        let settings: ClusterSettings = codec::decode_exact(value).map_err(wrong)?;
        found.command_version = Some(settings.version);
        found.seal_domain = Some(settings.seal_domain);
        found.key_check = settings.key_check;
        if settings.version > peat_gateway_state::VERSION {
            return Err(StoreError::Snapshot(format!(
                "its cluster uses command version {}, but this version of peat-gateway supports \
                 up to {}; use the version that wrote it",
                settings.version,
                peat_gateway_state::VERSION
            )));
        }
    } else if key == [ClusterKey::Origin as u8] {
        let origin: ClusterOrigin = codec::decode_exact(value).map_err(wrong)?;
        found.origin = Some(origin);
    } else if key == [ClusterKey::Clock as u8] {
        let clock: ClusterClock = codec::decode_exact(value).map_err(wrong)?;
        found.clock_ms = clock.now;
    }
    Ok(())
}

/// Lists voters and learners, ordered by ID.
pub(super) fn members(membership: &StoredMembership) -> Vec<SnapshotMember> {
    let voters: Vec<u64> = membership.membership().voter_ids().collect();
    let members = membership.membership().nodes().map(|(node_id, member)| SnapshotMember {
        node_id: NodeId(*node_id),
        name: member.name.clone(),
        peer_address: member.peer_address.clone(),
        voter: voters.contains(node_id),
    });
    members.collect()
}

/// Counts the bytes that are read.
struct CountingReader<R> {
    from: R,
    bytes: u64,
}

impl<R: Read> Read for CountingReader<R> {
    fn read(&mut self, into: &mut [u8]) -> std::io::Result<usize> {
        let count = self.from.read(into)?;
        self.bytes += count as u64;
        Ok(count)
    }
}
