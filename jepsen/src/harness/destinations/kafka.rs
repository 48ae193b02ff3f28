//! A Kafka broker. A rollback restores an older log directory, or one from before the topic existed.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use serde_json::{Value, json};

use super::{Contents, Process, Server};
use crate::harness::command;
use crate::harness::retry::until;
use crate::harness::webhook::delivery;

/// The variable that names the directory of the broker's libraries.
const LIBRARIES_VARIABLE: &str = "PG_JEPSEN_KAFKA";
const PORT: u16 = 9092;
const TOPIC: &str = "changes";
/// The method that restores the directory from before the first start.
const RECREATED: &str = "recreated topic";
/// Timeout for a consistent copy of the log directory.
const COPY_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) struct Kafka {
    pub(super) libraries: PathBuf,
}

/// Returns the directory of the broker's libraries: the configured one, or the one that `tests/servers/kafka` installed.
pub(super) fn libraries() -> Result<PathBuf> {
    for program in ["java", "kcat"] {
        ensure!(
            command::exists(program),
            "{program} is not installed (Debian: default-jre-headless, kcat)"
        );
    }
    let variable = |name: &str| std::env::var_os(name).map(PathBuf::from);
    let installed = || {
        let cache =
            variable("XDG_CACHE_HOME").or_else(|| Some(variable("HOME")?.join(".cache")))?;
        let tools = std::fs::read_dir(cache.join("peat-gateway/tools")).ok()?.flatten();
        let brokers =
            tools.filter(|tool| tool.file_name().to_string_lossy().starts_with("kafka-broker-"));
        brokers.map(|tool| tool.path().join("lib")).max()
    };
    let found = variable(LIBRARIES_VARIABLE).or_else(installed);
    found.and_then(|directory| directory.canonicalize().ok()).with_context(|| {
        format!("Kafka is not installed: set {LIBRARIES_VARIABLE} to the directory that tests/servers/kafka prints")
    })
}

impl Kafka {
    fn class_path(&self) -> String {
        self.libraries.join("*").display().to_string()
    }
}

/// Returns a command that runs a class. The lowest JIT tier starts fastest.
fn java<'a>(class_path: &'a str, arguments: &[&'a str]) -> Vec<&'a str> {
    let options = ["-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData", "-Xmx512m"];
    [&["java"][..], &options, &["-cp", class_path], arguments].concat()
}

fn broker(process: &Process) -> String {
    format!("{}:{PORT}", process.address)
}

impl Server for Kafka {
    fn sink_type(&self, process: &Process) -> Value {
        json!({ "Kafka": { "topic": TOPIC, "brokers": broker(process) } })
    }

    fn initialize(&self, process: &Process) -> Result<()> {
        let settings = [
            "process.roles=broker,controller",
            "node.id=1",
            "controller.quorum.voters=1@127.0.0.1:9093",
            "controller.listener.names=CONTROLLER",
            &format!("listeners=PLAINTEXT://{},CONTROLLER://127.0.0.1:9093", broker(process)),
            "log.dirs=data",
            "num.partitions=3",
            "offsets.topic.replication.factor=1",
            "log.cleaner.dedupe.buffer.size=2097152",
            "broker.session.timeout.ms=4000",
            "broker.heartbeat.interval.ms=500",
        ];
        std::fs::write(process.directory.join("server.properties"), settings.join("\n"))?;
        let format = [
            "kafka.tools.StorageTool",
            "format",
            "--cluster-id=cGVhdC1nYXRld2F5LWRldg",
            "--config=server.properties",
        ];
        process.run(&java(&self.class_path(), &format))?;
        process.copy("data", "empty")
    }

    fn spawn(&self, process: &mut Process) -> Result<()> {
        process.spawn(&java(&self.class_path(), &["kafka.Kafka", "server.properties"]))
    }

    fn ping(&self, process: &Process) -> Result<()> {
        let metadata = process.run(&["kcat", "-L", "-m", "2", "-b", &broker(process)])?;
        ensure!(metadata.contains("broker 1 at"), "the broker isn't registered yet");
        Ok(())
    }

    fn methods(&self) -> [&'static str; 2] {
        ["older log directory", RECREATED]
    }

    fn back_up(&self, process: &Process, method: &str) -> Result<()> {
        if method == RECREATED {
            return process.copy("empty", "backup");
        }
        // The copy of a stopped broker is what a snapshot of its volume would hold. A thread may still be
        // renaming a file when the copy begins.
        process.signal(Signal::STOP);
        let copied = until(COPY_TIMEOUT, Duration::ZERO, || process.copy("data", "backup"));
        process.signal(Signal::CONT);
        copied
    }

    fn restore(&self, process: &mut Process, _method: &str) -> Result<()> {
        process.stop(Signal::KILL);
        process.copy("backup", "data")
    }

    fn read(&self, process: &Process) -> Result<Contents> {
        // If no event followed a rollback that removed the topic, the sink waits for an operator to create it.
        // This request does that.
        process.run(&["kcat", "-L", "-b", &broker(process), "-t", TOPIC])?;
        let from = ["kcat", "-C", "-b", &broker(process), "-t", TOPIC, "-o", "beginning"];
        let text = process.run(&[&from[..], &["-e", "-q", "-f", "%k\\t%s\\n"]].concat())?;
        let record = |line: &str| -> Result<_> {
            let (key, value) = line.split_once('\t').context("a record has no key")?;
            let document = key.splitn(3, '/').nth(2).context("a key lacks the formation")?;
            let event = (!value.is_empty()).then(|| delivery(value.as_bytes())).transpose()?;
            Ok((document.to_owned(), event))
        };
        Ok(Contents::of_log(text.lines().map(record).collect::<Result<_>>()?))
    }
}
