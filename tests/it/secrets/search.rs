//! Searches for many secrets at once, each in all forms in which it could have got out.

use std::collections::BTreeSet;
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD_NO_PAD, URL_SAFE_NO_PAD};

use super::canary::Canary;

/// Where which secret was found.
pub type Found = BTreeSet<(String, &'static str)>;

/// A search for all canaries, with the finds so far.
pub struct Search {
    /// Names of secrets, and a form of each.
    forms: Vec<(&'static str, Vec<u8>)>,
    /// Whether a form begins with these two bytes: most places in a file are done with after that look.
    begin: Vec<bool>,
    /// What was found so far.
    pub found: Found,
}

impl Search {
    /// Begins a search for these secrets.
    pub fn new(canaries: &[Canary]) -> Self {
        let forms: Vec<_> = canaries
            .iter()
            .flat_map(|canary| forms(&canary.secret).into_iter().map(|form| (canary.name, form)))
            .collect();
        let mut begin = vec![false; 1 << 16];
        forms.iter().for_each(|(_, form)| begin[first_two(form)] = true);
        Self { forms, begin, found: Found::new() }
    }

    /// Searches what was found in a place.
    pub fn look_at(&mut self, place: &str, bytes: &[u8]) {
        for at in 0..bytes.len().saturating_sub(1) {
            let rest = &bytes[at..];
            if self.begin[first_two(rest)] {
                let here = self.forms.iter().filter(|(_, form)| rest.starts_with(form));
                self.found.extend(here.map(|(name, _)| (place.to_owned(), *name)));
            }
        }
    }

    /// Searches all files below a directory.
    pub fn look_into(&mut self, place: &str, directory: &Path) {
        for entry in std::fs::read_dir(directory).expect("a directory") {
            let path = entry.expect("an entry").path();
            let name = path.file_name().expect("a name").to_string_lossy();
            let place = format!("{place}/{name}");
            if path.is_dir() {
                self.look_into(&place, &path);
            } else {
                self.look_at(&place, &std::fs::read(&path).expect("a readable file"));
            }
        }
    }
}

fn first_two(bytes: &[u8]) -> usize {
    usize::from(u16::from_be_bytes([bytes[0], bytes[1]]))
}

/// A secret as it is, in hexadecimal, as numbers, as `Debug` and JSON have bytes, and in base64.
fn forms(secret: &[u8]) -> BTreeSet<Vec<u8>> {
    let numbers: Vec<_> = secret.iter().map(u8::to_string).collect();
    let texts =
        [hex::encode(secret), hex::encode_upper(secret), numbers.join(", "), numbers.join(",")];
    let mut forms = BTreeSet::from(texts.map(String::into_bytes));
    forms.insert(secret.to_vec());
    for before in 0..3 {
        // Within a longer text a secret begins at any of three offsets. The characters at its ends
        // hold bits of its neighbours too: only the characters between are searched for.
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
    // This secret's base64 has both characters in which the alphabets differ.
    let secret = b"canary \xfb\xef\xbe\xff\xff\xff of the scan itself";
    let found = |bytes: &[u8]| {
        let mut search = Search::new(&[Canary::sealed("it", secret)]);
        search.look_at("here", bytes);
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
