//! Scans for secrets in each encoding in which they might leak.

use std::collections::BTreeSet;
use std::io::Read;
use std::path::Path;

use anyhow::{Context, Result};
use base64::Engine;
use base64::engine::general_purpose::{STANDARD_NO_PAD, URL_SAFE_NO_PAD};
use rustix::fs::SeekFrom;

/// Number of a secret's bytes that are compared; enough to rule out a chance match.
const ENCODING_BYTES: usize = 16;
/// Distance between scanned positions. Each encoding is indexed by one fragment per offset within a stride.
const STRIDE: usize = 8;
/// Size of an indexed fragment.
const PART_BYTES: usize = 4;
/// Size of each read from a file.
const CHUNK_BYTES: usize = 1 << 20;

/// A known string that is stored in plaintext. A scan that doesn't find it is broken.
pub const CONTROL: &str = "control-5f0c1a-in-clear";

/// An index of secrets in all their encodings.
#[derive(Debug, Default)]
pub struct Search {
    encodings: Vec<(String, [u8; ENCODING_BYTES])>,
    /// Maps a fragment's hash to the encodings that contain it, and its offset in each.
    parts: Vec<Vec<(u16, u8)>>,
}

/// The last bytes of a stream, kept because a secret may span two frames.
#[derive(Debug, Default)]
pub struct Stream(Vec<u8>);

fn hash(part: &[u8]) -> usize {
    let [a, b, c, d] = [part[0], part[1], part[2], part[3]].map(u32::from);
    let mixed = (a | b << 8 | c << 16 | d << 24).wrapping_mul(0x9e37_79b1);
    (mixed >> 16) as usize
}

impl Search {
    /// Prepares a search for secrets by name, each at least 16 bytes long.
    #[must_use]
    pub fn new(secrets: &[(&str, Vec<u8>)]) -> Self {
        let mut search = Self { encodings: Vec::new(), parts: vec![Vec::new(); 1 << 16] };
        for (name, secret) in secrets {
            for form in encodings(secret) {
                search.add(name, &form);
            }
        }
        search.add("", CONTROL.as_bytes());
        search
    }

    fn add(&mut self, name: &str, form: &[u8]) {
        let Some(form) = form.first_chunk::<ENCODING_BYTES>() else { return };
        if self.encodings.iter().any(|(_, known)| known == form) {
            return;
        }
        let number = u16::try_from(self.encodings.len()).unwrap_or(u16::MAX);
        self.encodings.push((name.to_owned(), *form));
        for offset in 0..STRIDE {
            let part = hash(&form[offset..offset + PART_BYTES]);
            self.parts[part].push((number, u8::try_from(offset).unwrap_or(0)));
        }
    }

    /// Returns the names of the secrets found in `bytes`; the empty name is [`CONTROL`].
    #[must_use]
    pub fn find(&self, bytes: &[u8]) -> BTreeSet<String> {
        let mut found = BTreeSet::new();
        let mut at = 0;
        while at + PART_BYTES <= bytes.len() {
            for (number, offset) in &self.parts[hash(&bytes[at..at + PART_BYTES])] {
                let (name, form) = &self.encodings[usize::from(*number)];
                let begin = at.checked_sub(usize::from(*offset));
                let there = begin.and_then(|begin| bytes.get(begin..begin + ENCODING_BYTES));
                if there == Some(form.as_slice()) {
                    found.insert(name.clone());
                }
            }
            at += STRIDE;
        }
        found
    }

    /// Returns the names of the secrets in a frame, including those that started in the previous frame.
    pub fn stream(&self, stream: &mut Stream, frame: &[u8]) -> BTreeSet<String> {
        const HEADERS: usize = 66;
        let payload = frame.get(HEADERS..).unwrap_or_default();
        let mut found = self.find(frame);
        stream.0.extend(payload.iter().take(ENCODING_BYTES));
        found.extend(self.find(&stream.0));
        stream.0 = payload[payload.len().saturating_sub(ENCODING_BYTES)..].to_vec();
        // Between nodes, even the control string must not be sent in plaintext.
        if found.remove("") {
            found.insert("client data".to_owned());
        }
        found
    }

    /// Whether the bytes contain [`CONTROL`].
    #[must_use]
    pub fn control(&self, bytes: &[u8]) -> bool {
        self.find(bytes).contains("")
    }

    /// Returns the names of the secrets found in a file, and the file's size in bytes.
    ///
    /// # Errors
    /// The file can't be read.
    pub fn file(&self, path: &Path) -> Result<(BTreeSet<String>, u64)> {
        let mut file =
            std::fs::File::open(path).with_context(|| format!("open {}", path.display()))?;
        let mut found = BTreeSet::new();
        let mut buffer = vec![0; CHUNK_BYTES];
        let mut kept = 0;
        let mut at = 0;
        let mut total = 0;
        loop {
            // Skips the holes that make up most of a disk image. `NXIO` means that no data follows.
            match rustix::fs::seek(&file, SeekFrom::Data(at)) {
                Ok(data) if data > at => {
                    at = data;
                    kept = 0;
                }
                Err(rustix::io::Errno::NXIO) => return Ok((found, total)),
                _ => {}
            }
            let count = file.read(&mut buffer[kept..])?;
            if count == 0 {
                return Ok((found, total));
            }
            at += count as u64;
            total += count as u64;
            let end = kept + count;
            found.extend(self.find(&buffer[..end]));
            kept = end.min(ENCODING_BYTES + STRIDE);
            buffer.copy_within(end - kept..end, 0);
        }
    }
}

/// Returns a secret raw, in hexadecimal, and in base64 at each of the three alignments.
fn encodings(secret: &[u8]) -> Vec<Vec<u8>> {
    let mut encodings = vec![
        secret.to_vec(),
        hex::encode(secret).into_bytes(),
        hex::encode_upper(secret).into_bytes(),
    ];
    for shift in 0..3 {
        let shifted = [vec![0; shift], secret.to_vec()].concat();
        // The first base64 group also encodes the bytes before the secret.
        let from = 4 * usize::from(shift > 0);
        encodings.push(STANDARD_NO_PAD.encode(&shifted).into_bytes().split_off(from));
        encodings.push(URL_SAFE_NO_PAD.encode(&shifted).into_bytes().split_off(from));
    }
    encodings
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECRET: &[u8] = b"a secret of thirty-two bytes >>>";

    #[test]
    fn secret_is_found_in_every_encoding_and_at_every_offset() {
        let search = Search::new(&[("it", SECRET.to_vec())]);
        let within = |before: &[u8]| [before, SECRET, b"..."].concat();
        for offset in 0..20 {
            let padding = vec![b'-'; offset];
            let encodable = within(&padding);
            for text in [
                encodable.clone(),
                [padding.clone(), hex::encode(SECRET).into_bytes()].concat(),
                [padding.clone(), STANDARD_NO_PAD.encode(&encodable).into_bytes()].concat(),
                [padding, URL_SAFE_NO_PAD.encode(&encodable).into_bytes()].concat(),
            ] {
                assert!(search.find(&text).contains("it"), "{}", String::from_utf8_lossy(&text));
            }
        }
        assert!(search.find(&vec![b'a'; 4_000]).is_empty());
    }

    #[test]
    fn secret_spanning_two_frames_is_found() {
        let search = Search::new(&[("it", SECRET.to_vec())]);
        let headers = [1; 66];
        for cut in 1..16 {
            let mut stream = Stream::default();
            let first = [&headers, &b"some payload before "[..], &SECRET[..cut]].concat();
            let second = [&headers, &SECRET[cut..]].concat();
            assert!(search.stream(&mut stream, &first).is_empty());
            assert!(search.stream(&mut stream, &second).contains("it"), "cut at {cut}");
        }
    }
}
