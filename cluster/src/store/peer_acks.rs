//! The `promises` file, which records the votes and entries that other nodes have acknowledged as
//! durable.
//!
//! The file is overwritten in place, which costs one page write and no directory update. A write torn by a
//! power failure makes the file unreadable. It is then treated as empty, as on the first startup.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;

use peat_gateway_proto::stored as proto;
use prost::Message;

const CHECKSUM_BYTES: usize = 4;
const LENGTH_BYTES: usize = 4;

/// The open file.
pub(crate) struct PeerAcksFile {
    file: File,
    inode: u64,
}

/// The content of the file when it was opened.
#[derive(Debug, Default)]
pub(crate) struct LoadedPeerAcks {
    /// The other nodes' persisted votes and acks.
    pub(crate) acks: Vec<proto::Promise>,
    /// Whether the file is a copy of the one that was written, which means that the data directory is too.
    pub(crate) is_copy: bool,
}

impl PeerAcksFile {
    pub(super) fn open(path: &Path) -> io::Result<(Self, LoadedPeerAcks)> {
        let file =
            OpenOptions::new().create(true).truncate(false).read(true).write(true).open(path)?;
        let inode = inode(&file)?;
        let mut bytes = vec![0; usize::try_from(file.metadata()?.len()).unwrap_or_default()];
        file.read_exact_at(&mut bytes, 0)?;
        let found = decode(&bytes).map_or_else(LoadedPeerAcks::default, |stored| LoadedPeerAcks {
            acks: stored.promises,
            is_copy: stored.inode != inode,
        });
        Ok((Self { file, inode }, found))
    }

    /// Writes all records. Durable on return. Blocks.
    pub(crate) fn write(&self, acks: Vec<proto::Promise>) -> io::Result<()> {
        let body = proto::Promises { promises: acks, inode: self.inode }.encode_to_vec();
        let length = u32::try_from(body.len()).map_err(io::Error::other)?;
        let bytes = [&crc32c::crc32c(&body).to_be_bytes(), &length.to_be_bytes(), &*body].concat();
        self.file.write_all_at(&bytes, 0)?;
        self.file.sync_data()
    }
}

/// Returns the records of a stopped node, or none if the file is unreadable.
pub(super) fn read_acks(path: &Path) -> Vec<proto::Promise> {
    let bytes = std::fs::read(path).unwrap_or_default();
    decode(&bytes).map(|stored| stored.promises).unwrap_or_default()
}

fn decode(bytes: &[u8]) -> Option<proto::Promises> {
    let (checksum, rest) = bytes.split_first_chunk::<CHECKSUM_BYTES>()?;
    let (length, rest) = rest.split_first_chunk::<LENGTH_BYTES>()?;
    let body = rest.get(..usize::try_from(u32::from_be_bytes(*length)).ok()?)?;
    (crc32c::crc32c(body) == u32::from_be_bytes(*checksum))
        .then(|| proto::Promises::decode(body).ok())
        .flatten()
}

/// Returns the file's inode number.
fn inode(file: &File) -> io::Result<u64> {
    // The simulation copies the directory at each crash, but the copy represents the same disk.
    #[cfg(test)]
    if crate::simulation::active() {
        return Ok(0);
    }
    file.metadata().map(|metadata| metadata.ino())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_survive_reopening_and_a_copied_file_is_detected() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("promises");
        let ack = |node_id| proto::Promise { node_id, term: 3, acknowledged: None };
        let (file, found) = PeerAcksFile::open(&path).unwrap();
        assert!(found.acks.is_empty() && !found.is_copy);
        file.write(vec![ack(1), ack(2)]).unwrap();
        file.write(vec![ack(1)]).unwrap();
        let (_, found) = PeerAcksFile::open(&path).unwrap();
        assert_eq!((found.acks, found.is_copy), (vec![ack(1)], false));
        let copy = directory.path().join("copy");
        std::fs::copy(&path, &copy).unwrap();
        assert!(PeerAcksFile::open(&copy).unwrap().1.is_copy);
        // A torn file yields no records.
        file.file.write_all_at(&[0xff], 9).unwrap();
        let (_, found) = PeerAcksFile::open(&path).unwrap();
        assert!(found.acks.is_empty() && !found.is_copy);
    }
}
