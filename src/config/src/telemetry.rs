//! Logs to stderr, as human-readable text or as JSON for collectors. Secrets never reach this module, because
//! types that hold one redact it in `Debug`. URLs are the exception, so each line loses their queries and user information.
//!
//! If the log's disk is full, or its reader has exited or stalled, lines are dropped and the node keeps
//! running.
//!
//! A line that is logged within a trace ends with its `trace_id` and `span_id`.

use std::io::{self, IsTerminal, Write};
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicBool, Ordering};

use peat_gateway_host::redaction::redact_urls;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use thiserror::Error;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::fmt::writer::MakeWriterExt as _;

use crate::Log;
use crate::recent_problems::Recorder;

/// Bytes that a writable pipe accepts atomically. (POSIX, `PIPE_BUF` on Linux)
const PART_BYTES: usize = 4096;
/// How long to wait for a stalled reader, in nanoseconds. After that, lines are dropped until it resumes.
const STALL_NS: i64 = 100_000_000;

/// Added to a filter that doesn't name iroh, which warns every minute about each connection without NAT traversal.
const QUIET_TARGETS: &str = ",iroh::socket::remote_map=off";
/// Client libraries that log their servers' responses. Each is silent unless the filter names it.
const CLIENT_TARGETS: [&str; 9] = [
    "async_nats",
    "aws_",
    "librdkafka",
    "object_store",
    "opentelemetry-otlp",
    "rdkafka",
    "redis",
    "rumqttc",
    "tokio_postgres",
];
/// The name by which the manual selects the observer's messages.
const MESH_TARGET: &str = "peat_gateway::mesh";

/// Logging could not start.
#[derive(Debug, Error)]
#[error("could not start logging: {0}")]
pub struct TelemetryError(String);

/// Starts logging for the whole process.
///
/// # Errors
/// The filter is malformed, or logging has already been started.
pub fn start(log: &Log) -> Result<(), TelemetryError> {
    let quiet = if log.filter.contains("iroh") { "" } else { QUIET_TARGETS };
    let filter = EnvFilter::builder()
        .parse(with_observer_target(&log.filter) + quiet + &silenced_clients(&log.filter))
        .map_err(|error| TelemetryError(error.to_string()))?;
    let warn = LevelFilter::WARN.into_level().expect("only `OFF` has no level");
    let is_json = log.format == "json";
    let stderr = move || Redacting(WithTraceId { output: Lossy(io::stderr().lock()), is_json });
    let recorder = move || Redacting(WithTraceId { output: Recorder, is_json });
    let builder = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(stderr.and(recorder.with_max_level(warn)))
        // Internal errors would be printed to the stderr that just failed, and that failure panics.
        .log_internal_errors(false)
        .with_ansi(io::stderr().is_terminal());
    let started =
        if is_json { builder.json().flatten_event(true).try_init() } else { builder.try_init() };
    started.map_err(|error| TelemetryError(error.to_string()))
}

fn with_observer_target(filter: &str) -> String {
    filter.replace(MESH_TARGET, "peat_gateway_observer")
}

/// Returns the directives that turn off the [`CLIENT_TARGETS`] that `filter` doesn't name.
fn silenced_clients(filter: &str) -> String {
    let is_named = |target: &str| filter.split(',').any(|one| one.starts_with(target));
    let unnamed = CLIENT_TARGETS.into_iter().filter(|target| !is_named(target));
    unnamed.flat_map(|target| [",", target, "=off"]).collect()
}

/// Redacts the URLs in a line. The logger writes each event in one call.
struct Redacting<W>(W);

impl<W: Write> Write for Redacting<W> {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.0.write_all(redact_urls(&String::from_utf8_lossy(line)).as_bytes())?;
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

/// Adds the current trace context to a line. The logger writes each event in one call, on the thread that logged it.
struct WithTraceId<W> {
    output: W,
    is_json: bool,
}

impl<W: Write> Write for WithTraceId<W> {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let end: &[u8] = if self.is_json { b"}\n" } else { b"\n" };
        let Some((context, start)) =
            peat_gateway_host::trace::current().zip(line.strip_suffix(end))
        else {
            return self.output.write(line);
        };
        let trace_id = context.trace_id();
        let span_id = context.span_id();
        let fields = if self.is_json {
            format!(r#","trace_id":"{trace_id}","span_id":"{span_id}""#)
        } else {
            format!(" trace_id={trace_id} span_id={span_id}")
        };
        self.output.write_all(&[start, fields.as_bytes(), end].concat())?;
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.output.flush()
    }
}

/// Whether a write timed out and the reader hasn't read anything since.
static STALLED: AtomicBool = AtomicBool::new(false);

/// A writer that drops the lines that can't be written, instead of failing.
struct Lossy<W>(W);

impl<W: Write + AsFd> Lossy<W> {
    fn is_writable(&self) -> bool {
        let tv_nsec = if STALLED.load(Ordering::Relaxed) { 0 } else { STALL_NS };
        let mut output = [PollFd::new(&self.0, PollFlags::OUT)];
        let is_writable = poll(&mut output, Some(&Timespec { tv_sec: 0, tv_nsec })) != Ok(0);
        STALLED.store(!is_writable, Ordering::Relaxed);
        is_writable
    }
}

impl<W: Write + AsFd> Write for Lossy<W> {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        for part in line.chunks(PART_BYTES) {
            if !self.is_writable() || self.0.write_all(part).is_err() {
                break;
            }
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::io::Read;

    use super::*;

    #[test]
    fn the_documented_target_for_meshes_selects_the_observer() {
        let filter = with_observer_target("info,peat_gateway::mesh=debug,peat_gateway::serve=warn");
        assert_eq!(filter, "info,peat_gateway_observer=debug,peat_gateway::serve=warn");
    }

    #[test]
    fn unread_lines_are_dropped_without_blocking() {
        let full = File::options().write(true).open("/dev/full").unwrap();
        assert!(Lossy(full).write_all(b"a line\n").is_ok());

        let (mut reader, writer) = io::pipe().unwrap();
        let mut log = Lossy(writer);
        // More than any pipe holds, so this would hang if writes waited for a reader.
        for _ in 0..2000 {
            log.write_all(&[b'x'; 3000]).unwrap();
        }
        assert!(STALLED.load(Ordering::Relaxed));
        let mut kept = vec![0; 32 << 10];
        reader.read_exact(&mut kept).unwrap();
        log.write_all(b"a line\n").unwrap();
        assert!(!STALLED.load(Ordering::Relaxed), "the reader has resumed");
        drop(reader);
        log.write_all(b"a line\n").unwrap();
    }
}
