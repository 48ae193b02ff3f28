//! Keeps the latest warnings and errors of the log in memory, for support bundles.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::sync::{Mutex, PoisonError};

/// Number of lines retained; older ones are dropped.
const LINES_KEPT: usize = 200;
/// Maximum length of a retained line in bytes; the rest is dropped.
const LINE_BYTES_MAX: usize = 2048;

/// Global, like the logger that fills it.
static LINES: Mutex<VecDeque<String>> = Mutex::new(VecDeque::new());

/// Returns the latest warnings and errors that this process has logged, oldest first.
pub fn recent_problems() -> Vec<String> {
    LINES.lock().unwrap_or_else(PoisonError::into_inner).iter().cloned().collect()
}

/// Retains each write as one line. The logger writes an event in a single call.
pub(super) struct Recorder;

impl Write for Recorder {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let mut text = without_colors(String::from_utf8_lossy(line).trim_end());
        text.truncate(text.floor_char_boundary(LINE_BYTES_MAX));
        text.shrink_to_fit();
        let mut lines = LINES.lock().unwrap_or_else(PoisonError::into_inner);
        if lines.len() == LINES_KEPT {
            lines.pop_front();
        }
        lines.push_back(text);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Removes the escape sequences with which the log is styled on a terminal.
fn without_colors(line: &str) -> String {
    let mut parts = line.split("\u{1b}[");
    let first = parts.next();
    first
        .into_iter()
        .chain(parts.map(|part| part.split_once('m').map_or(part, |(_, text)| text)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_latest_lines_are_kept_without_colors() {
        for number in 0..=LINES_KEPT {
            Recorder.write_all(format!("\u{1b}[33mWARN\u{1b}[0m {number}\n").as_bytes()).unwrap();
        }
        Recorder.write_all("é".repeat(LINE_BYTES_MAX).as_bytes()).unwrap();
        let lines = recent_problems();
        assert_eq!((lines.len(), lines[0].as_str()), (LINES_KEPT, "WARN 2"));
        assert_eq!(lines[LINES_KEPT - 1].len(), LINE_BYTES_MAX);
    }
}
