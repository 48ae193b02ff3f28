//! A Postgres server. A rollback restores an older dump while it runs, or restarts it from an older data directory.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};
use rustix::process::Signal;
use serde_json::{Value, json};

use super::{Contents, Process, Server};
use crate::harness::retry::until;
use crate::harness::webhook::{content_hash, delivery};

/// Where Debian installs each major version.
const VERSIONS_DIRECTORY: &str = "/usr/lib/postgresql";
/// Postgres refuses to run as root.
const UNPRIVILEGED: [&str; 4] = ["setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups"];
/// The method that needs no restart.
const DUMP: &str = "older dump";
/// Timeout for restoring a dump, which can deadlock with the sink's transaction.
const RESTORE_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) struct Postgres {
    pub(super) programs: PathBuf,
}

/// Returns the directory of the server's and the clients' programs.
pub(super) fn programs() -> Result<PathBuf> {
    let versions = std::fs::read_dir(VERSIONS_DIRECTORY).into_iter().flatten().flatten();
    let directories = versions.map(|version| version.path().join("bin"));
    let newest = directories.filter(|directory| directory.join("initdb").exists()).max();
    newest.context("Postgres is not installed (Debian: postgresql)")
}

fn url(process: &Process) -> String {
    format!("postgres://postgres@{}:5432/postgres?sslmode=disable", process.address)
}

impl Postgres {
    fn path(&self, program: &str) -> String {
        self.programs.join(program).display().to_string()
    }

    fn run(&self, process: &Process, program: &str, arguments: &[&str]) -> Result<String> {
        process.run(&[&UNPRIVILEGED[..], &[&self.path(program)], arguments].concat())
    }

    fn psql(&self, process: &Process, arguments: &[&str]) -> Result<String> {
        let options = ["-XqAt", "--set=ON_ERROR_STOP=1", "--dbname", &url(process)];
        self.run(process, "psql", &[&options[..], arguments].concat())
    }
}

impl Server for Postgres {
    fn sink_type(&self, process: &Process) -> Value {
        json!({ "Postgres": { "url": url(process), "schema": "peat" } })
    }

    fn initialize(&self, process: &Process) -> Result<()> {
        process.run(&["chown", "nobody", "."])?;
        let options = ["--username=postgres", "--encoding=UTF8", "--no-locale", "--no-sync"];
        self.run(process, "initdb", &[&options[..], &["--auth=trust", "data"]].concat())?;
        let access = "host all all samenet trust\nhost replication all samenet trust\n";
        Ok(std::fs::write(process.directory.join("data/pg_hba.conf"), access)?)
    }

    fn spawn(&self, process: &mut Process) -> Result<()> {
        let program = self.path("postgres");
        let address = process.address.to_string();
        // The default would leave files in the machine's /dev/shm when the server is killed.
        let memory = "--dynamic_shared_memory_type=mmap";
        let server = [program.as_str(), "-D", "data", "-h", &address, "-k", "", memory];
        process.spawn(&[&UNPRIVILEGED[..], &server].concat())
    }

    fn ping(&self, process: &Process) -> Result<()> {
        self.psql(process, &["-c", "SELECT 1"]).map(drop)
    }

    fn methods(&self) -> [&'static str; 2] {
        [DUMP, "older data directory"]
    }

    fn back_up(&self, process: &Process, method: &str) -> Result<()> {
        let url = url(process);
        if method == DUMP {
            return self.run(process, "pg_dump", &["--file=dump.sql", &url]).map(drop);
        }
        process.run(&["rm", "-rf", "backup"])?;
        let options = ["--pgdata=backup", "--checkpoint=fast", "--no-sync", "--dbname", &url];
        self.run(process, "pg_basebackup", &options).map(drop)
    }

    fn restore(&self, process: &mut Process, method: &str) -> Result<()> {
        if method == DUMP {
            let drop_schema = "DROP SCHEMA IF EXISTS peat CASCADE";
            let restore = ["--single-transaction", "-c", drop_schema, "-f", "dump.sql"];
            return until(RESTORE_TIMEOUT, Duration::ZERO, || self.psql(process, &restore))
                .map(drop);
        }
        // An immediate shutdown, which unlike SIGKILL also ends the backends.
        process.stop(Signal::QUIT);
        process.copy("backup", "data")
    }

    fn read(&self, process: &Process) -> Result<Contents> {
        // A snapshot has the sequence of its document's latest event, and follows that event.
        let events = "SELECT to_jsonb(e) FROM peat.events e ORDER BY sequence, before IS NULL";
        let documents = "SELECT jsonb_build_array(document_id, content) FROM peat.documents \
                         WHERE NOT deleted";
        let mut contents = Contents::default();
        for row in self.psql(process, &["-c", events])?.lines() {
            let mut event = delivery(row.as_bytes())?;
            event.images.as_mut().context("a row of `events` has no `op`")?.is_row = true;
            contents.events.push(event);
        }
        for row in self.psql(process, &["-c", documents])?.lines() {
            let (key, content): (String, Value) = serde_json::from_str(row)?;
            contents.documents.push((key, content_hash(&content)));
        }
        Ok(contents)
    }
}
