//! Reads the genesis of a mesh that a new formation takes over.

use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use peat_gateway_host::limited_read::{self, SETTINGS_BYTES_MAX};
use peat_gateway_host::saved_text::decode;
use zeroize::Zeroizing;

use super::{Exit, Failure};

/// Reads a genesis file and encodes it for the API.
pub(super) fn read_genesis(path: &Path) -> Result<String, Failure> {
    let bytes =
        limited_read::file(path, SETTINGS_BYTES_MAX).map(Zeroizing::new).map_err(|error| {
            Failure::new(Exit::Usage, format!("could not read {}: {error}", path.display()))
        })?;
    Ok(encode_genesis(&bytes))
}

/// Encodes a genesis for the API. The file may contain raw bytes, or base64 wrapped at any line length.
fn encode_genesis(file: &[u8]) -> String {
    let text = decode(file).unwrap_or_default();
    let encoded: String = text.split_ascii_whitespace().collect();
    if !encoded.is_empty() && STANDARD.decode(&encoded).is_ok() {
        encoded
    } else {
        STANDARD.encode(file)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn genesis_is_read_from_raw_bytes_and_from_wrapped_base64() {
        let genesis = [b"PENV\x01".as_slice(), &[7; 90]].concat();
        let encoded = STANDARD.encode(&genesis);
        let (first, rest) = encoded.split_at(76);
        // As `psql` and `base64` write it.
        let in_lines = format!("{first}\n{rest}\n");
        let marked = format!("\u{feff}{first}\r\n{rest}\r\n");
        for file in [&*genesis, encoded.as_bytes(), in_lines.as_bytes(), marked.as_bytes()] {
            assert_eq!(encode_genesis(file), encoded);
        }
    }
}
