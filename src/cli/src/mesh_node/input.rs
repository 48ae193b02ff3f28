//! Reads the user's own documents as JSON lines.

use std::io::{self, BufRead, Read as _};

use crate::console::{Exit, Failure, chain};
use peat_gateway_mesh::json::{self, JSON_DEPTH_MAX};
use peat_gateway_mesh::node::{Change, NodeHandle};
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Map, Value};
use tokio::sync::mpsc;

/// Maximum size of a line, including its line ending.
const LINE_BYTES_MAX: usize = 16 << 20;
const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// A line's number, from 1, and its change or error.
type Numbered = (u64, Result<Change, String>);

/// The changes on standard input.
pub(super) struct Input(Option<mpsc::Receiver<Numbered>>);

impl Input {
    /// Starts reading standard input if `enabled`.
    pub(super) fn new(enabled: bool) -> Self {
        Self(enabled.then(|| {
            let (sender, receiver) = mpsc::channel(1);
            // A read of stdin can't be canceled, so on the runtime it would delay shutdown.
            std::thread::spawn(move || {
                changes(io::stdin().lock()).all(|line| sender.blocking_send(line).is_ok())
            });
            receiver
        }))
    }

    /// Writes the next line's change; never returns after the end of input. Cancel-safe.
    ///
    /// # Errors
    /// The line is invalid, or the node rejects the change.
    pub(super) async fn write_next(&mut self, node: &NodeHandle) -> Result<(), Failure> {
        if let Some(lines) = &mut self.0
            && let Some((number, change)) = lines.recv().await
        {
            let written =
                change.and_then(|change| node.write(&change).map_err(|error| chain(&error)));
            return written.map(drop).map_err(|error| {
                Failure::new(Exit::Usage, format!("stdin, line {number}: {error}"))
            });
        }
        std::future::pending().await
    }
}

fn changes(mut input: impl BufRead) -> impl Iterator<Item = Numbered> {
    let mut number = 0;
    std::iter::from_fn(move || {
        loop {
            number += 1;
            let mut line = Vec::new();
            let limit = LINE_BYTES_MAX as u64 + 1;
            let change = match input.by_ref().take(limit).read_until(b'\n', &mut line) {
                Ok(0) => return None,
                Ok(bytes) if bytes > LINE_BYTES_MAX => {
                    Err(format!("longer than {} MiB", LINE_BYTES_MAX >> 20))
                }
                // Concatenated files can have a byte order mark on any line.
                Ok(_) => match line.strip_prefix(BYTE_ORDER_MARK).unwrap_or(&line).trim_ascii_end()
                {
                    [] => continue,
                    line => parse(line),
                },
                Err(error) => Err(error.to_string()),
            };
            return Some((number, change));
        }
    })
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with `key`")]
struct Line {
    key: String,
    fields: Option<Map<String, Value>>,
    json: Option<Box<RawValue>>,
    delete: Option<Deletion>,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Deletion {
    Tombstone,
    Local,
}

fn parse(line: &[u8]) -> Result<Change, String> {
    if line.starts_with(b"\xff\xfe") || line.starts_with(b"\xfe\xff") {
        return Err("the input is UTF-16; convert it to UTF-8".to_owned());
    }
    let Line { key, fields, json, delete } = serde_json::from_slice(line)
        // serde_json sees one line at a time, so its line number is always 1.
        .map_err(|error| error.to_string().replace(" at line 1 column ", " at column "))?;
    match (fields, json, delete) {
        (Some(fields), None, None) => Ok(Change::Put { key, fields }),
        (None, Some(text), None) => match json::text_in(text.get().as_bytes()) {
            Some(text) => Ok(Change::PutText { key, text }),
            None => Err(format!(
                "`json` must be an object or array of at most {JSON_DEPTH_MAX} levels, with numbers below 1.8e308"
            )),
        },
        (None, None, Some(Deletion::Tombstone)) => Ok(Change::Delete { key, reason: None }),
        (None, None, Some(Deletion::Local)) => Ok(Change::DeleteLocally { key }),
        _ => Err("expected exactly one of `fields`, `json` and `delete`".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn byte_order_mark_crlf_and_blank_lines_are_accepted() {
        let input = "\u{feff}{\"key\":\"a:1\",\"json\":[1.10]}\r\n \r\n\n{\"key\":\"a:1\",\"delete\":\"local\"}";
        let key = || "a:1".to_owned();
        assert_eq!(
            changes(input.as_bytes()).collect::<Vec<_>>(),
            [
                (1, Ok(Change::PutText { key: key(), text: "[1.10]".to_owned() })),
                (4, Ok(Change::DeleteLocally { key: key() })),
            ]
        );
    }

    #[test]
    fn invalid_lines_are_rejected_with_a_reason() {
        let lines: [(&[u8], &str); 6] = [
            (br#"{"key":"a:1"}"#, "exactly one"),
            (br#"{"key":"a:1","fields":{},"delete":"local"}"#, "exactly one"),
            (br#"{"key":"a:1","field":{}}"#, "unknown field `field`"),
            (br#"{"key":"a:1","json":1}"#, "object or array"),
            (br#"{"key":"#, "at column 7"),
            (b"\xff\xfe{\0", "UTF-16"),
        ];
        for (line, reason) in lines {
            let error = parse(line).unwrap_err();
            assert!(error.contains(reason), "{error}");
        }
    }

    #[test]
    fn an_endless_line_is_rejected() {
        let first = changes(io::BufReader::new(io::repeat(b'x'))).next();
        assert_eq!(first, Some((1, Err("longer than 16 MiB".to_owned()))));
    }
}
