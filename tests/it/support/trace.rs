//! Parses `strace` output, and checks that no write was acknowledged before it was durable (INV-1).
//!
//! Every written value carries a unique marker. The value is durable on a node once its trace shows the
//! marker in a write to the log, followed by an `fdatasync` of that file that returns 0. An
//! acknowledgment that contains the marker must come after enough nodes have synced the value. A traced
//! process continues only after its tracer has recorded the call, so an effect is never recorded before
//! its cause.
//!
//! The storage crate also uses this file, so it depends only on the standard library.

use std::collections::{BTreeMap, BTreeSet};

/// The prefix of every marker. The rest, up to [`MARKER_LENGTH`], is unique.
pub const MARKER_PREFIX: &str = "mark-";
/// Length of every marker. It is fixed so that no marker is a prefix of another.
pub const MARKER_LENGTH: usize = 16;

/// Returns the marker with this number.
pub fn marker(number: usize) -> String {
    format!("{MARKER_PREFIX}{number:0width$}", width = MARKER_LENGTH - MARKER_PREFIX.len())
}

/// Returns the `strace` command prefix that writes a trace in the expected format. Append the traced command.
///
/// The traced process stays the child of the process that starts strace (`-D`).
pub fn strace(trace: &std::path::Path, more: &[&str]) -> Vec<String> {
    let fixed = [
        "strace",
        "-D",
        "-f",
        "-q",
        "-y",
        "-ttt",
        "--seccomp-bpf",
        "-s",
        "1048576",
        "-e",
        "trace=write,writev,pwrite64,pwritev,sendto,sendmsg,fdatasync,fsync",
        "-e",
        "signal=kill",
        "-o",
    ];
    fixed
        .into_iter()
        .map(str::to_owned)
        .chain([trace.display().to_string()])
        .chain(more.iter().map(|argument| (*argument).to_owned()))
        .collect()
}

/// One system call.
#[derive(Debug)]
struct Call {
    name: String,
    /// What the file descriptor refers to: a path, a socket or a pipe.
    target: String,
    arguments: String,
    /// The trace lines on which the call began and ended.
    lines: (usize, usize),
    /// When the call began and ended, in Unix microseconds.
    times: (u128, u128),
    /// The return value, or `None` if strace injected it.
    result: Option<i64>,
}

/// The system calls of one node.
#[derive(Debug, Default)]
pub struct Trace {
    calls: Vec<Call>,
}

impl Trace {
    /// Parses a trace, skipping lines that don't belong to completed calls.
    pub fn parse(text: &str) -> Self {
        let mut open: BTreeMap<String, (String, usize, u128)> = BTreeMap::new();
        let mut calls = Vec::new();
        for (line, text) in text.lines().enumerate() {
            let mut words = text.trim_start().splitn(2, ' ');
            let Some(thread) = words.next() else { continue };
            let Some(rest) = words.next() else { continue };
            let mut words = rest.trim_start().splitn(2, ' ');
            let Some(time) = words.next() else { continue };
            let Some(rest) = words.next() else { continue };
            let Some(time) = microseconds(time) else { continue };
            if let Some(begun) = rest.strip_suffix("<unfinished ...>") {
                open.insert(thread.to_owned(), (begun.trim_end().to_owned(), line, time));
            } else if let Some(resumed) = rest.strip_prefix("<... ") {
                let Some((begun, begun_line, begun_time)) = open.remove(thread) else { continue };
                let Some((_, tail)) = resumed.split_once(" resumed>") else { continue };
                let joined = begun + tail;
                calls.extend(call(&joined, (begun_line, line), (begun_time, time)));
            } else {
                calls.extend(call(rest, (line, line), (time, time)));
            }
        }
        Self { calls }
    }

    /// Returns when each marker became durable on this node.
    fn durable(&self) -> BTreeMap<&str, u128> {
        let mut durable = BTreeMap::new();
        // Markers by file that no sync has covered yet, with the line on which their write ended.
        let mut waiting: BTreeMap<&str, Vec<(&str, usize)>> = BTreeMap::new();
        let mut seen = BTreeSet::new();
        let mut by_end: Vec<_> = self.calls.iter().collect();
        by_end.sort_by_key(|call| call.lines.1);
        for call in by_end {
            if call.writes() && call.is_log() && call.result.is_some_and(|count| count > 0) {
                for marker in markers(&call.arguments) {
                    // The first occurrence is the log entry. An overwritten file may repeat it.
                    if seen.insert(marker) {
                        waiting.entry(&call.target).or_default().push((marker, call.lines.1));
                    }
                }
            } else if call.syncs() && call.result == Some(0) {
                let Some(waiting) = waiting.get_mut(call.target.as_str()) else { continue };
                waiting.retain(|(marker, written)| {
                    let covered = *written < call.lines.0;
                    if covered {
                        durable.insert(*marker, call.times.1);
                    }
                    !covered
                });
            }
        }
        durable
    }

    /// Returns when this node first sent each marker in an acknowledgment.
    fn acknowledged(&self, is_acknowledgement: fn(&str, &str) -> bool) -> BTreeMap<&str, u128> {
        let mut acknowledged = BTreeMap::new();
        for call in &self.calls {
            if call.writes() && is_acknowledgement(&call.target, &call.arguments) {
                for marker in markers(&call.arguments) {
                    acknowledged.entry(marker).or_insert(call.times.0);
                }
            }
        }
        acknowledged
    }
}

impl Call {
    fn writes(&self) -> bool {
        !self.syncs()
    }

    fn syncs(&self) -> bool {
        matches!(self.name.as_str(), "fdatasync" | "fsync")
    }

    fn is_log(&self) -> bool {
        self.target.contains("/log/") && self.target.ends_with(".segment")
    }
}

/// Checks that every marker was durable on `quorum` nodes before it was acknowledged. Returns the
/// number of acknowledgments.
///
/// `is_acknowledgement` receives a write's destination (`socket:[…]` or a path) and its bytes, as
/// strace prints them.
///
/// # Errors
/// Lists the acknowledgments that were sent too early.
pub fn check(
    nodes: &[Trace],
    quorum: usize,
    is_acknowledgement: fn(&str, &str) -> bool,
) -> Result<usize, Vec<String>> {
    let durable: Vec<_> = nodes.iter().map(Trace::durable).collect();
    let mut count = 0;
    let mut early = Vec::new();
    for (node, trace) in nodes.iter().enumerate() {
        for (marker, sent) in trace.acknowledged(is_acknowledgement) {
            count += 1;
            let when: Vec<_> = durable.iter().map(|node| node.get(marker).copied()).collect();
            let had = when.iter().flatten().filter(|when| **when <= sent).count();
            if had < quorum {
                early.push(format!(
                    "{marker}: node {node} acknowledged it at {sent} µs, when {had} of {quorum} nodes had it on \
                     disk; they had it at {when:?}"
                ));
            }
        }
    }
    if early.is_empty() { Ok(count) } else { Err(early) }
}

/// Returns the distinct markers in a text.
fn markers(text: &str) -> BTreeSet<&str> {
    text.match_indices(MARKER_PREFIX)
        .filter_map(|(at, _)| text.get(at..at + MARKER_LENGTH))
        .filter(|marker| {
            let number = marker.strip_prefix(MARKER_PREFIX).unwrap_or_default();
            number.bytes().all(|byte| byte.is_ascii_digit())
        })
        .collect()
}

/// `name(fd<target>, arguments) = result`
fn call(text: &str, lines: (usize, usize), times: (u128, u128)) -> Option<Call> {
    let (name, rest) = text.split_once('(')?;
    let (before, result) = rest.rsplit_once(" = ")?;
    let (_, target) = before.split_once('<')?;
    let (target, arguments) = target.split_once('>')?;
    let number = result.split(' ').next().and_then(|word| word.parse().ok());
    let result = if result.contains("(INJECTED)") { None } else { number };
    Some(Call {
        name: name.to_owned(),
        target: target.to_owned(),
        arguments: arguments.to_owned(),
        lines,
        times,
        result,
    })
}

fn microseconds(text: &str) -> Option<u128> {
    let (seconds, fraction) = text.split_once('.')?;
    let seconds: u128 = seconds.parse().ok()?;
    let fraction: u128 = fraction.parse().ok()?;
    Some(seconds * 1_000_000 + fraction)
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOG: &str = "/data/log/00000004.segment";

    fn sent(target: &str, bytes: &str) -> bool {
        target.starts_with("socket:") && bytes.contains("HTTP/1.1 200")
    }

    fn verdict(lines: &[&str]) -> Result<usize, Vec<String>> {
        let text: String = lines
            .iter()
            .enumerate()
            .map(|(at, line)| {
                let line = line.replace("LOG", LOG).replace("MARK", &marker(7));
                let (thread, rest) = line.split_once(' ').expect("a thread");
                format!("{thread} 1700000000.{:06} {rest}\n", at + 1)
            })
            .collect();
        check(&[Trace::parse(&text)], 1, sent)
    }

    const WRITE: &str = r#"11 write(5<LOG>, "\1\2MARK\0", 90) = 90"#;
    const SYNC: &str = "11 fdatasync(5<LOG>) = 0";
    const RESPONSE: &str = r#"12 writev(9<socket:[77]>, [{iov_base="HTTP/1.1 200 OK", iov_len=15}, {iov_base="MARK", iov_len=16}], 2) = 31"#;

    #[test]
    fn a_response_after_the_sync_is_accepted() {
        assert_eq!(verdict(&[WRITE, SYNC, RESPONSE]), Ok(1));
        let slow = [
            WRITE,
            "11 fdatasync(5<LOG> <unfinished ...>",
            "11 <... fdatasync resumed>) = 0",
            RESPONSE,
        ];
        assert_eq!(verdict(&slow), Ok(1));
    }

    #[test]
    fn a_response_before_its_covering_sync_completes_is_detected() {
        let found = |lines: &[&str]| assert!(verdict(lines).is_err(), "{lines:?}");
        found(&[WRITE, RESPONSE, SYNC]);
        found(&[RESPONSE, WRITE, SYNC]);
        found(&[SYNC, WRITE, RESPONSE]);
        found(&[WRITE, RESPONSE]);
        let begun = "11 fdatasync(5<LOG> <unfinished ...>";
        let ended = "11 <... fdatasync resumed>) = 0";
        found(&[WRITE, begun, RESPONSE, ended]);
        // This sync began too early to cover the write.
        found(&[begun, &WRITE.replace("11 ", "13 "), ended, RESPONSE]);
        found(&[WRITE, "11 fdatasync(5<LOG>) = -1 EIO (Input/output error)", RESPONSE]);
        found(&[WRITE, "11 fdatasync(5<LOG>) = 0 (INJECTED)", RESPONSE]);
        found(&[WRITE, "11 fdatasync(6</data/db/000009.sst>) = 0", RESPONSE]);
    }

    #[test]
    fn a_quorum_must_have_it_and_not_just_one() {
        let at = |micros: u32, call: &str| {
            let (_, call) = call.split_once(' ').expect("a thread");
            format!("1 1700000000.{micros:06} {call}\n")
        };
        let node = |sync: bool| {
            let text = at(1, WRITE) + &if sync { at(2, SYNC) } else { String::new() };
            Trace::parse(&text.replace("LOG", LOG).replace("MARK", &marker(7)))
        };
        let response = |node: &mut Trace| {
            let text = at(9, RESPONSE).replace("MARK", &marker(7));
            node.calls.extend(Trace::parse(&text).calls);
        };
        let mut nodes = [node(true), node(true), node(false)];
        response(&mut nodes[2]);
        assert_eq!(check(&nodes, 2, sent), Ok(1));
        let mut nodes = [node(true), node(false), node(false)];
        response(&mut nodes[0]);
        let early = check(&nodes, 2, sent).expect_err("one node is not a quorum");
        assert!(early[0].contains("when 1 of 2 nodes had it"), "{early:?}");
    }
}
