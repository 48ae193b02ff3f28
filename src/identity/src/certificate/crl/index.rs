//! The index of a CRL's serial numbers.
//!
//! ```text
//!   run │ run │ … │ header (JSON) │ length of the header (4 bytes) │ SHA-256 of everything before
//! ```
//!
//! A run is up to [`RUN_KEYS`] keys of 16 bytes in ascending order. Runs are never merged: writing needs the memory
//! of one run, and a lookup is one binary search per run.

use std::io;

use peat_gateway_crypto::sha256;
use serde::{Deserialize, Serialize};

use super::Blob;
use crate::certificate::cache::Status;

/// Number of keys in each run but the last. Part of the file format.
const RUN_KEYS: u64 = 1 << 18;
const KEY_BYTES: usize = 16;
/// The lowest bit of a key marks a certificate that is only on hold.
const ON_HOLD: u128 = 1;
/// Maximum size of a header. A file that declares a larger one is corrupt.
const HEADER_BYTES_MAX: u64 = 1 << 20;
const READ_BYTES: u64 = 1 << 20;

/// The fields of a CRL other than its entries.
#[derive(Clone, Serialize, Deserialize)]
pub(in crate::certificate) struct Header {
    /// The certificate that verified the signature: DER, in hex.
    pub issuer: String,
    /// The issuing distribution point extension: DER, in hex.
    pub scope: Option<String>,
    pub this_update_ms: u64,
    pub next_update_ms: Option<u64>,
    pub entries: u64,
    /// The length of the signed part of the CRL.
    pub signed_bytes: u64,
    /// The URL that the CRL was downloaded from.
    pub url: Option<String>,
}

/// Writes an index.
pub(super) struct Writer {
    blob: Blob,
    checksum: sha256::Hasher,
    run: Vec<u128>,
    pub(super) entries: u64,
}

impl Writer {
    pub(super) fn new(blob: Blob) -> Self {
        Self { blob, checksum: sha256::Hasher::new(), run: Vec::new(), entries: 0 }
    }

    pub(super) fn add(&mut self, serial: &[u8], is_on_hold: bool) -> io::Result<()> {
        self.run.push(key(serial) | if is_on_hold { ON_HOLD } else { 0 });
        self.entries += 1;
        if self.entries.is_multiple_of(RUN_KEYS) { self.write_run() } else { Ok(()) }
    }

    /// Completes and syncs the index, and returns it with its checksum.
    pub(super) fn finish(mut self, header: &Header) -> io::Result<(String, Blob)> {
        self.write_run()?;
        let header = serde_json::to_vec(header)?;
        self.write(&header)?;
        self.write(&u32::try_from(header.len()).map_err(io::Error::other)?.to_be_bytes())?;
        let checksum = self.checksum.finish();
        self.blob.append(&checksum)?;
        self.blob.sync()?;
        Ok((hex::encode(checksum), self.blob))
    }

    fn write_run(&mut self) -> io::Result<()> {
        self.run.sort_unstable();
        let keys: Vec<_> = self.run.drain(..).map(u128::to_be_bytes).collect();
        self.write(keys.as_flattened())
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.checksum.update(bytes);
        self.blob.append(bytes)
    }
}

/// Returns the key of a serial number. A long one is hashed; a collision could only reject a good certificate.
fn key(mut serial: &[u8]) -> u128 {
    while let [0, rest @ ..] = serial {
        serial = rest;
    }
    let mut bytes = [0; KEY_BYTES];
    match serial.len() {
        length @ ..KEY_BYTES => bytes[KEY_BYTES - length..].copy_from_slice(serial),
        _ => bytes.copy_from_slice(&sha256::digest(serial)[..KEY_BYTES]),
    }
    u128::from_be_bytes(bytes) << 1
}

/// Looks up a serial number.
pub(super) fn find(blob: &Blob, entries: u64, serial: &[u8]) -> io::Result<Status> {
    let key_at = |position: u64| {
        let mut bytes = [0; KEY_BYTES];
        blob.read_at(&mut bytes, position * KEY_BYTES as u64).map(|()| u128::from_be_bytes(bytes))
    };
    let wanted = key(serial);
    let mut status = Status::Good;
    for run in 0..entries.div_ceil(RUN_KEYS) {
        let end = entries.min((run + 1) * RUN_KEYS);
        let mut low = run * RUN_KEYS;
        let mut high = end;
        while low < high {
            let middle = low.midpoint(high);
            if key_at(middle)? < wanted { low = middle + 1 } else { high = middle }
        }
        match (low < end).then(|| key_at(low)).transpose()? {
            Some(found) if found == wanted => return Ok(Status::Revoked),
            Some(found) if found == wanted | ON_HOLD => status = Status::OnHold,
            _ => {}
        }
    }
    Ok(status)
}

/// Verifies the checksum of an index, and returns it with the header.
pub(super) fn verify(blob: &Blob) -> io::Result<(String, Header)> {
    let corrupt = || io::Error::other("the index is corrupt");
    let mut length = [0; 4];
    let mut stored = [0; sha256::DIGEST_BYTES];
    let checked = blob.length().checked_sub(stored.len() as u64).ok_or_else(corrupt)?;
    let mut checksum = sha256::Hasher::new();
    let mut offset = 0;
    let mut buffer = Vec::new();
    while offset < checked {
        buffer.resize(READ_BYTES.min(checked - offset) as usize, 0);
        blob.read_at(&mut buffer, offset)?;
        checksum.update(&buffer);
        offset += READ_BYTES;
    }
    blob.read_at(&mut stored, checked)?;
    let header_end = checked.checked_sub(4).filter(|_| checksum.finish() == stored);
    let header_end = header_end.ok_or_else(corrupt)?;
    blob.read_at(&mut length, header_end)?;
    let length = u64::from(u32::from_be_bytes(length));
    let start = header_end.checked_sub(length).filter(|_| length <= HEADER_BYTES_MAX);
    let start = start.ok_or_else(corrupt)?;
    buffer.resize(length as usize, 0);
    blob.read_at(&mut buffer, start)?;
    Ok((hex::encode(stored), serde_json::from_slice(&buffer)?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::certificate::CrlBudget;

    #[test]
    fn every_run_is_searched_and_a_changed_byte_is_detected() {
        let budget = CrlBudget::new(u64::MAX, None);
        let mut writer = Writer::new(Blob::create(None, budget.clone()).unwrap());
        (0..RUN_KEYS).for_each(|number| writer.add(&(2 * number).to_be_bytes(), false).unwrap());
        for (serial, is_on_hold) in [(&[0xff; 20][..], false), (&[7], true), (&[4], true)] {
            writer.add(serial, is_on_hold).unwrap();
        }
        let entries = writer.entries;
        let header = serde_json::json!({"issuer": "", "this_update_ms": 0, "entries": entries, "signed_bytes": 0});
        let (id, blob) = writer.finish(&serde_json::from_value(header).unwrap()).unwrap();
        for (serial, status) in [
            (&[0][..], Status::Revoked),
            (&(2 * RUN_KEYS - 2).to_be_bytes(), Status::Revoked),
            (&(2 * RUN_KEYS).to_be_bytes(), Status::Good),
            (&[0xff; 20], Status::Revoked),
            (&[0xff; 19], Status::Good),
            (&[0, 7], Status::OnHold),
            (&[4], Status::Revoked),
            (&[5], Status::Good),
        ] {
            assert_eq!(find(&blob, entries, serial).unwrap(), status, "{serial:?}");
        }
        assert_eq!(verify(&blob).unwrap().0, id);

        let mut bytes = vec![0; blob.length() as usize];
        blob.read_at(&mut bytes, 0).unwrap();
        bytes[100] ^= 1;
        let mut changed = Blob::create(None, budget.clone()).unwrap();
        changed.append(&bytes).unwrap();
        assert!(verify(&changed).is_err());
        drop((blob, changed));
        assert_eq!(budget.bytes(), 0);
    }
}
