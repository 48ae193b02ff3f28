//! Searches for many secrets in one pass, in every encoding in which they could leak.

use std::collections::BTreeSet;
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD_NO_PAD, URL_SAFE_NO_PAD};

use super::canary::Canary;

/// Size of the blocks that are skipped if they contain only zeros.
const BLOCK_BYTES: usize = 4096;

/// Pairs of a location and the name of a secret found there.
pub type Found = BTreeSet<(String, &'static str)>;

/// A search for all canaries, with the matches so far.
pub struct Search {
    /// Each encoding of each secret, with the secret's name.
    forms: Vec<(&'static str, Vec<u8>)>,
    /// Whether any encoding starts with these two bytes. This rules out most offsets in a file cheaply.
    begin: Vec<bool>,
    /// The matches so far.
    pub found: Found,
}

impl Search {
    /// Creates a search for these secrets.
    pub fn new(canaries: &[Canary]) -> Self {
        let forms: Vec<_> = canaries
            .iter()
            .flat_map(|canary| forms(&canary.secret).into_iter().map(|form| (canary.name, form)))
            .collect();
        let mut begin = vec![false; 1 << 16];
        forms.iter().for_each(|(_, form)| begin[first_two(form)] = true);
        Self { forms, begin, found: Found::new() }
    }

    /// Searches `bytes`, and records matches under the location `location`.
    pub fn scan(&mut self, location: &str, bytes: &[u8]) {
        for start in (0..bytes.len()).step_by(BLOCK_BYTES) {
            // Preallocated files are mostly zeros. The extra byte completes the block's last pair.
            if !self.begin[0] && bytes[start..].starts_with(&[0; BLOCK_BYTES + 1]) {
                continue;
            }
            for at in start..(start + BLOCK_BYTES).min(bytes.len() - 1) {
                let rest = &bytes[at..];
                if self.begin[first_two(rest)] {
                    let here = self.forms.iter().filter(|(_, form)| rest.starts_with(form));
                    self.found.extend(here.map(|(name, _)| (location.to_owned(), *name)));
                }
            }
        }
    }

    /// Searches all files in a directory, recursively.
    pub fn scan_directory(&mut self, location: &str, directory: &Path) {
        for entry in std::fs::read_dir(directory).expect("a directory") {
            let path = entry.expect("an entry").path();
            let name = path.file_name().expect("a name").to_string_lossy();
            let location = format!("{location}/{name}");
            if path.is_dir() {
                self.scan_directory(&location, &path);
            } else {
                self.scan(&location, &std::fs::read(&path).expect("a readable file"));
            }
        }
    }
}

fn first_two(bytes: &[u8]) -> usize {
    usize::from(u16::from_be_bytes([bytes[0], bytes[1]]))
}

/// Returns a secret's encodings: raw, hexadecimal, decimal byte lists as in `Debug` and JSON, and base64.
fn forms(secret: &[u8]) -> BTreeSet<Vec<u8>> {
    let numbers: Vec<_> = secret.iter().map(u8::to_string).collect();
    let texts =
        [hex::encode(secret), hex::encode_upper(secret), numbers.join(", "), numbers.join(",")];
    let mut forms = BTreeSet::from(texts.map(String::into_bytes));
    forms.insert(secret.to_vec());
    for before in 0..3 {
        // Within a longer text, a secret can start at any of three alignments. The characters at its ends
        // also encode bits of the neighboring bytes, so search only for the characters in between.
        let text = [vec![0; before], secret.to_vec()].concat();
        let own = (8 * before).div_ceil(6)..8 * text.len() / 6;
        for alphabet in [STANDARD_NO_PAD, URL_SAFE_NO_PAD] {
            forms.insert(alphabet.encode(&text).as_bytes()[own.clone()].to_vec());
        }
    }
    forms
}

#[test]
fn the_scan_finds_what_is_there_in_every_form() {
    // This secret's base64 contains both characters that differ between the two alphabets.
    let secret = b"canary \xfb\xef\xbe\xff\xff\xff of the scan itself";
    let found = |bytes: &[u8]| {
        let mut search = Search::new(&[Canary::sealed("it", secret)]);
        search.scan("here", bytes);
        !search.found.is_empty()
    };
    for text in [
        hex::encode(secret),
        hex::encode_upper(secret),
        format!("{secret:?}"),
        serde_json::to_string(&secret.to_vec()).expect("numbers"),
    ] {
        assert!(found(format!("before {text} after").as_bytes()), "{text}");
    }
    for before in 0..6 {
        let inside = [vec![b'x'; before], secret.to_vec(), b"tail".to_vec()].concat();
        assert!(found(&inside));
        for alphabet in [STANDARD_NO_PAD, URL_SAFE_NO_PAD] {
            assert!(found(alphabet.encode(&inside).as_bytes()), "after {before} bytes");
        }
    }
    assert!(!found(b"nothing of the kind"));
    assert!(!found(&secret[1..]));
}

#[test]
fn skipping_zeros_hides_no_secret_at_a_block_boundary() {
    for secret in [&b"canary secret"[..], b"\0canary secret", b"\0\0\0canary secret"] {
        for before in BLOCK_BYTES - 4..BLOCK_BYTES + 4 {
            let mut search = Search::new(&[Canary::sealed("it", secret)]);
            search.scan("here", &[&vec![0; before][..], secret, &[0; 2 * BLOCK_BYTES]].concat());
            assert!(!search.found.is_empty(), "{secret:?} after {before} zeros");
        }
    }
}
