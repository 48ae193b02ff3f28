//! A redb backend that reads a file and keeps all writes in memory.
//!
//! The old gateway has no graceful shutdown, so its file usually needs recovery. redb's read-only mode rejects such a
//! file, and recovering it in place would modify the operator's only way back.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::{Mutex, MutexGuard, PoisonError};

use redb::{BackendError, StorageBackend};

/// The unit in which written data is kept, in bytes.
const BLOCK_BYTES: usize = 4096;

/// A file that appears to be writable.
#[derive(Debug)]
pub(super) struct CopyOnWrite {
    file: File,
    changes: Mutex<Changes>,
}

#[derive(Debug)]
struct Changes {
    length: u64,
    /// The file's bytes from this offset read as zeros, because they were truncated.
    visible: u64,
    /// Written blocks by their offset.
    blocks: BTreeMap<u64, Vec<u8>>,
}

impl CopyOnWrite {
    /// Wraps a file that is open for reading.
    pub(super) fn new(file: File) -> io::Result<Self> {
        let length = file.metadata()?.len();
        Ok(Self {
            file,
            changes: Mutex::new(Changes { length, visible: length, blocks: BTreeMap::new() }),
        })
    }

    fn changes(&self) -> MutexGuard<'_, Changes> {
        self.changes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn read_original(&self, visible: u64, offset: u64, out: &mut [u8]) -> io::Result<()> {
        let stored = visible.saturating_sub(offset).min(out.len() as u64) as usize;
        out[stored..].fill(0);
        self.file.read_exact_at(&mut out[..stored], offset)
    }
}

/// Splits a range at block boundaries. Returns each block's offset, the range within it, and the range in the buffer.
fn pieces(offset: u64, length: usize) -> impl Iterator<Item = (u64, Range<usize>, Range<usize>)> {
    let mut done = 0;
    std::iter::from_fn(move || {
        let position = offset + done as u64;
        let start = (position % BLOCK_BYTES as u64) as usize;
        let size = (BLOCK_BYTES - start).min(length - done);
        done += size;
        (size > 0).then(|| (position - start as u64, start..start + size, done - size..done))
    })
}

impl StorageBackend for CopyOnWrite {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.changes().length)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        let changes = self.changes();
        if offset.saturating_add(out.len() as u64) > changes.length {
            return Err(
                io::Error::new(io::ErrorKind::UnexpectedEof, "the file is truncated").into()
            );
        }
        self.read_original(changes.visible, offset, out)?;
        for (block, within, buffer) in pieces(offset, out.len()) {
            if let Some(written) = changes.blocks.get(&block) {
                out[buffer].copy_from_slice(&written[within]);
            }
        }
        Ok(())
    }

    fn set_len(&self, length: u64) -> Result<(), BackendError> {
        let mut changes = self.changes();
        changes.length = length;
        changes.visible = changes.visible.min(length);
        changes.blocks.retain(|block, _| *block < length);
        let kept = (length % BLOCK_BYTES as u64) as usize;
        if let Some(last) = changes.blocks.get_mut(&(length - kept as u64)) {
            last[kept..].fill(0);
        }
        Ok(())
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        let mut changes = self.changes();
        for (block, within, buffer) in pieces(offset, data.len()) {
            let mut bytes = changes.blocks.remove(&block).unwrap_or_default();
            if bytes.is_empty() {
                bytes.resize(BLOCK_BYTES, 0);
                self.read_original(changes.visible, block, &mut bytes)?;
            }
            bytes[within].copy_from_slice(&data[buffer]);
            changes.blocks.insert(block, bytes);
        }
        changes.length = changes.length.max(offset + data.len() as u64);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig {
            cases: 64,
            rng_seed: RngSeed::Fixed(39),
            failure_persistence: None,
            ..ProptestConfig::default()
        })]

        #[test]
        fn behaves_like_a_copy_and_leaves_the_file_unchanged(
            size in 0..20_000_usize,
            steps in prop::collection::vec((any::<bool>(), 0..20_000_usize, 1..9000_usize), 0..12),
        ) {
            let original: Vec<u8> = (0..size).map(|at| (at % 251) as u8 + 1).collect();
            let file = tempfile::NamedTempFile::new()?;
            std::fs::write(&file, &original)?;
            let backend = CopyOnWrite::new(File::open(&file)?)?;
            let mut model = original.clone();
            for (resizes, offset, length) in steps {
                if resizes {
                    backend.set_len(offset as u64)?;
                    model.resize(offset, 0);
                } else {
                    let data: Vec<u8> = (0..length).map(|at| (at % 241) as u8).collect();
                    backend.write(offset as u64, &data)?;
                    model.resize(model.len().max(offset + length), 0);
                    model[offset..offset + length].copy_from_slice(&data);
                }
                let start = length.min(model.len());
                let mut read = vec![0xff; model.len() - start];
                backend.read(start as u64, &mut read)?;
                prop_assert!(read == model[start..] && backend.len()? == model.len() as u64);
                prop_assert!(backend.read(model.len() as u64, &mut [0]).is_err());
            }
            prop_assert!(std::fs::read(&file)? == original);
        }
    }
}
