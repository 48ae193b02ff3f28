//! A Redis server. A rollback restarts it from an older RDB file, or flushes it.

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use serde_json::{Value, json};

use super::{Contents, Process, Server};
use crate::harness::command;
use crate::harness::webhook::delivery;

const STREAM: &str = "changes";
/// The method that deletes everything without a restart.
const FLUSH: &str = "FLUSHALL";

pub(super) struct Redis;

pub(super) fn check_installed() -> Result<()> {
    for program in ["redis-server", "redis-cli"] {
        ensure!(command::exists(program), "{program} is not installed (Debian: redis-server)");
    }
    Ok(())
}

/// Sends a command, and returns the response as JSON.
fn send(process: &Process, command: &[&str]) -> Result<String> {
    let client = ["redis-cli", "-e", "--json", "-h", &process.address.to_string()];
    process.run(&[&client[..], command].concat())
}

impl Server for Redis {
    fn sink_type(&self, process: &Process) -> Value {
        json!({ "Redis": { "stream": STREAM, "url": format!("redis://{}:6379", process.address) } })
    }

    fn initialize(&self, process: &Process) -> Result<()> {
        let settings = format!("bind {}\nprotected-mode no\nsave \"\"\n", process.address);
        Ok(std::fs::write(process.directory.join("server.conf"), settings)?)
    }

    fn spawn(&self, process: &mut Process) -> Result<()> {
        process.spawn(&["redis-server", "./server.conf"])
    }

    fn ping(&self, process: &Process) -> Result<()> {
        send(process, &["XLEN", STREAM]).map(drop)
    }

    fn methods(&self) -> [&'static str; 2] {
        ["older RDB file", FLUSH]
    }

    fn back_up(&self, process: &Process, _method: &str) -> Result<()> {
        send(process, &["SAVE"]).map(drop)
    }

    fn restore(&self, process: &mut Process, method: &str) -> Result<()> {
        if method == FLUSH {
            return send(process, &[FLUSH]).map(drop);
        }
        // The server saves only on request, so it restarts from the backup.
        process.stop(Signal::KILL);
        Ok(())
    }

    fn read(&self, process: &Process) -> Result<Contents> {
        let entries: Vec<(String, Vec<String>)> =
            serde_json::from_str(&send(process, &["XRANGE", STREAM, "-", "+"])?)?;
        let record = |(id, fields): (String, Vec<String>)| -> Result<_> {
            let field = fields.as_chunks::<2>().0.iter().find(|field| field[0] == "event");
            let body = &field.with_context(|| format!("entry {id} has no event"))?[1];
            let event = delivery(body.as_bytes())?;
            Ok((event.document.clone(), Some(event)))
        };
        Ok(Contents::of_log(entries.into_iter().map(record).collect::<Result<_>>()?))
    }
}
